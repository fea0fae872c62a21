# SPDX-License-Identifier: MIT
site_name: Ashlar manual
docs_dir: ../../docs
use_directory_urls: false
hooks: [hooks.py]
plugins: [search]
# The stock themes have inline scripts, which the gateway's content security policy forbids.
theme:
  name: null
  custom_dir: theme
  include_search_page: true
  search_index_only: true
