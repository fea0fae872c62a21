# SPDX-License-Identifier: MIT
"""MkDocs hooks that render the pages as GitHub does, take the navigation from the index, and check the links.

markdown-it replaces MkDocs's own parser, which nests lists and code blocks differently from CommonMark.
"""
import collections
import json
import re
import shutil
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File
from mkdocs.structure.toc import get_toc

TOP = Path(__file__).resolve().parents[2]
PROJECT_PAGES = {"Overview": "README.md", "Contributing": "CONTRIBUTING.md", "Security policy": "SECURITY.md"}
ASSETS = {"logo.svg": TOP / "gateway/console/public/logo.svg",
          "search/lunr.js": Path("/usr/share/javascript/lunr/lunr.min.js"),
          "search/lunr-copyright.txt": Path("/usr/share/doc/libjs-lunr/copyright")}
CODES = "reference/codes.html"
PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])

files_by_source: dict[Path, Any] = {}
code_texts: dict[str, str] = {}


def project_uri(title: str) -> str:
    return f"project/{slug(title)}.md"


def slug(title: str) -> str:
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def text_of(token: Token) -> str:
    return "".join(child.content for child in token.children or [])


def name_headings(tokens: list[Token]) -> Any:
    """Gives them GitHub's anchors, and returns a flat table of contents."""
    seen: collections.Counter[str] = collections.Counter()
    headings: list[Any] = []
    for token, content in zip(tokens, tokens[1:]):
        if token.type == "heading_open":
            name = slug(text_of(content))
            token.attrs["id"] = f"{name}-{seen[name]}" if seen[name] else name
            seen[name] += 1
            headings.append({"level": int(token.tag[1]), "id": token.attrs["id"], "name": text_of(content),
                             "children": []})
    return get_toc(headings)


def name_codes(tokens: list[Token]) -> None:
    """Makes each code the anchor of its first row, so that a health reason wins over the event of the same name."""
    cells: list[Token] = []
    for token in tokens:
        if token.type == "tr_open":
            cells = []
        elif token.type == "inline":
            cells.append(token)
        elif token.type == "tr_close":
            for code in cells[0].children or []:
                if code.type == "code_inline" and code.content not in code_texts:
                    code.attrs["id"] = code.content
                    code_texts[code.content] = " ".join(map(text_of, cells[1:]))


def label_cells(tokens: list[Token]) -> None:
    """Lets the style sheet stack each row's cells on a phone, under their column's heading."""
    headings: list[str] = []
    column = 0
    for token, content in zip(tokens, tokens[1:]):
        if token.type == "table_open":
            token.attrs = {"class": "stacked", "tabindex": "0"}
            headings = []
        elif token.type == "th_open":
            headings.append(text_of(content))
        elif token.type == "td_open":
            token.attrs["data-label"] = headings[column]
            column += 1
        elif token.type == "tr_open":
            column = 0


def relink(token: Token, attribute: str, page: Any) -> None:
    url = urlsplit(str(token.attrs[attribute]))
    if url.scheme or not url.path:
        return
    source = (Path(page.file.abs_src_path).parent / url.path).resolve()
    if source in files_by_source:
        anchor = f"#{url.fragment}" if url.fragment else ""
        token.attrs[attribute] = files_by_source[source].url_relative_to(page.file) + anchor
    elif source.exists() and attribute == "href":
        token.attrs = {"title": f"{source.relative_to(TOP)} in the source tree"}


def broken_links(site: Path) -> list[str]:
    pages = {path: path.read_text(encoding="utf-8") for path in site.rglob("*.html")}
    broken = []
    for path, html in pages.items():
        for attribute, link in re.findall(r' (href|src)="([^"]*)"', html):
            url = urlsplit(link)
            if url.scheme and attribute == "href":
                continue
            target = (path.parent / url.path).resolve() if url.path else path
            if not target.is_file() or (url.fragment and f' id="{url.fragment}"' not in pages.get(target, "")):
                broken.append(f"{path.relative_to(site)}: {link}")
    return broken


def write_search_entries(site: Path) -> None:
    """One for each section and each code. They are a script, since a page opened as a file cannot fetch."""
    index = site / "search/search_index.json"
    entries = json.loads(index.read_text(encoding="utf-8"))["docs"]
    entries += [{"location": f"{CODES}#{code}", "title": code, "text": text} for code, text in code_texts.items()]
    titles = {entry["location"]: entry["title"] for entry in entries}
    # Pages outside the folders only point to others.
    sections = [entry | {"page": titles[entry["location"].partition("#")[0]]}
                for entry in entries if re.search("/.*#", entry["location"])]
    index.with_name("sections.js").write_text(f"const SECTIONS = {json.dumps(sections)};\n")
    index.unlink()


def write_redirects(site: Path, moved: dict[str, str]) -> None:
    """They need neither a script nor a server. broken_links() checks each target through the link."""
    for old, new in moved.items():
        (site / old).write_text(f'<!doctype html>\n<html lang="en">\n<meta charset="utf-8">\n<title>Moved</title>\n'
                                f'<meta http-equiv="refresh" content="0; url={new}">\n'
                                f'<p>This page has moved to <a href="{new}">{new}</a>.</p>\n</html>\n')


def on_config(config: Any) -> None:
    chapters = Path(config.docs_dir, "README.md").read_text(encoding="utf-8").split("\n## ")[1:]
    config.nav = [{chapter.partition("\n")[0]:
                   [{title: uri} for title, uri in re.findall(r"\[([^]]+)\]\((\w[^)#]*\.md)\)", chapter)]}
                  for chapter in chapters]
    config.nav.append({"Project": [{title: project_uri(title)} for title in PROJECT_PAGES]})


def on_files(files: Any, config: Any) -> None:
    for title, name in PROJECT_PAGES.items():
        file = File(project_uri(title), config.docs_dir, config.site_dir, config.use_directory_urls)
        file.abs_src_path = str(TOP / name)
        files.append(file)
    files_by_source.update({Path(file.abs_src_path).resolve(): file for file in files})


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    page.meta["tokens"] = PARSER.parse(markdown)
    return ""


def on_page_content(_html: str, page: Any, **_: Any) -> str:
    tokens = page.meta.pop("tokens")
    page.toc = name_headings(tokens)
    if page.url == CODES:
        name_codes(tokens)
        label_cells(tokens)
    for token in tokens:
        if "style" in token.attrs:  # a column's alignment; the gateway forbids inline styles
            token.attrs = {"class": token.attrs["style"].removeprefix("text-align:")}
        for child in token.children or []:
            for attribute in child.attrs.keys() & {"href", "src"}:
                relink(child, attribute, page)
    html = PARSER.renderer.render(tokens, PARSER.options, {})
    return re.sub("<(pre|table)>", r'<\1 tabindex="0">', html)  # they scroll, also by keyboard


def on_post_build(config: Any) -> None:
    site = Path(config.site_dir).resolve()
    for name, source in ASSETS.items():
        shutil.copyfile(source, site / name)
    for sitemap in site.glob("sitemap.*"):
        sitemap.unlink()
    write_search_entries(site)
    write_redirects(site, config.extra["moved"])
    if broken := broken_links(site):
        raise PluginError("\n".join(["broken links:", *broken]))
