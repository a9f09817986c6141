"""fsspec's own tests of a file system."""

import posixpath

import pytest
from fsspec.tests import abstract


class TestFsspec(
    abstract.AbstractFixtures,
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractPutTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
):
    @pytest.fixture
    def fs(self, cluster):
        return cluster.files()

    @pytest.fixture
    def fs_join(self):
        return posixpath.join

    @pytest.fixture
    def fs_path(self, name):
        return f"/{name}"
