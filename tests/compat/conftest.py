# SPDX-License-Identifier: MIT
import os
import pathlib
import shutil
import subprocess

import pytest
from mixed import TOP, MixedCluster, run


def build_release(version):
    return pathlib.Path(run(TOP / "tests" / "compat" / "build-release", version, timeout=1800).strip())


@pytest.fixture(scope="session")
def release():
    """The directory of the 0.1.0 build."""
    return build_release("0.1.0")


@pytest.fixture
def cluster(release, tmp_path):
    c = MixedCluster(release, tmp_path).isolate_mdms()
    yield c
    c.down()


@pytest.fixture
def cluster_of(tmp_path):
    """Function that returns a cluster of a release, not yet started."""
    made = []

    def make(version):
        directory = tmp_path / str(len(made))
        directory.mkdir()
        made.append(MixedCluster(build_release(version), directory).isolate_mdms())
        return made[-1]
    yield make
    for c in made:
        c.down()


@pytest.fixture(scope="session")
def packages(tmp_path_factory):
    """The directory of this distribution's packages; ASHLAR_TEST_PACKAGES names one to reuse."""
    if "ASHLAR_TEST_PACKAGES" in os.environ:
        return pathlib.Path(os.environ["ASHLAR_TEST_PACKAGES"])
    out = tmp_path_factory.mktemp("session-packages")
    (out / "source").mkdir()
    subprocess.run([TOP / "deploy/packages/install", "build", "debian",
                    *([] if shutil.which("npm") else ["console"])], check=True)
    subprocess.run(f"git ls-files -zco --exclude-standard | xargs -0 cp -P --parents -t '{out}/source'",
                   shell=True, cwd=TOP, check=True)
    subprocess.run(["dpkg-buildpackage", "--build=binary", "--no-sign"], cwd=out / "source", check=True,
                   env=dict(os.environ, DEB_BUILD_OPTIONS="noautodbgsym"), timeout=3600)
    return out


@pytest.fixture(scope="session")
def old_packages():
    """The directory of the Debian packages of 0.3.0."""
    return pathlib.Path(run(TOP / "tests/compat/build-packages", timeout=3600).strip())


@pytest.fixture(scope="session")
def make_release():
    """Function that packs this build as a self-contained release, and returns the directory."""
    def make(directory, *options):
        run(TOP / "deploy/make-release", "--build", TOP / "build", "--output", directory, *options, timeout=3600)
        directory.chmod(0o755)
        return directory
    return make


@pytest.fixture(scope="session")
def portable(make_release, tmp_path_factory):
    """The directory of the self-contained release; ASHLAR_TEST_RELEASE names one to reuse."""
    if "ASHLAR_TEST_RELEASE" in os.environ:
        return pathlib.Path(os.environ["ASHLAR_TEST_RELEASE"])
    return make_release(tmp_path_factory.mktemp("session-release"), "--format=tar", "--format=deb", "--format=rpm")
