"""Files are interchangeable with those of `dbos fs`."""

import os
import pickle
from contextlib import nullcontext

import fsspec
import pytest


@pytest.fixture
def fs(cluster, dbos):
    yield cluster.files()
    dbos("fs", "check")
    partial = "SELECT name FROM directory WHERE name LIKE '%.part'"
    assert cluster.connection.execute(partial).fetchall() == []


@pytest.mark.parametrize("parallel", [False, True])
def test_the_command_reads_what_python_writes(fs, dbos, name, parallel):
    data = os.urandom(5_000_001)
    fs.pipe_file(name, b"replaced", parallel=parallel)
    fs.pipe_file(name, data, parallel=parallel)
    assert dbos("fs", "cat", f"/{name}") == fs.cat(name) == data
    assert (b"parallel" in dbos("fs", "stat", f"/{name}")) == parallel
    fs.mv(name, f"{name}-dir/")
    assert fs.find(f"{name}-dir") == [f"/{name}-dir/{name}"]
    fs.rm(f"{name}-dir", recursive=True)


@pytest.mark.parametrize("flags", [[], ["--parallel"]])
def test_python_reads_and_extends_a_sparse_file(fs, dbos, name, flags):
    dbos("fs", "put", *flags, "--block-size=100", "-", f"/{name}", stdin=b"abc" * 50)
    dbos("fs", "truncate", f"/{name}", "300000")
    with fs.open(name, "ab") as file:
        file.write(b"end")
    data = (b"abc" * 50).ljust(300000, b"\0") + b"end"
    for start, end in [(None, None), (99, 201), (160, 170), (-5, None), (9, 3), (5, 10**9)]:
        assert fs.cat_file(name, start, end) == data[start:end]
    fs.rm(name)


def test_links_are_followed_except_by_removal(fs, dbos, name, tmp_path):
    (tmp_path / "real").mkdir()
    (tmp_path / "real/\udcff").write_text("data")
    for link, target in {"dir": "real", "file": "real/../dir/\udcff", "loop": "loop"}.items():
        (tmp_path / link).symlink_to(target)
    dbos("fs", "put", "-r", tmp_path, f"/{name}")
    assert fs.cat(f"{name}/file") == b"data"
    assert fs.ls(f"{name}/dir", detail=False) == [f"/{name}/dir/\udcff"]
    with pytest.raises(OSError, match="symbolic links"):
        fs.cat(f"{name}/loop")
    fs.pipe(f"{name}/file", b"new")
    fs.rm(f"{name}/dir", recursive=True)
    assert fs.cat(f"{name}/real/\udcff") == b"new"
    fs.rm(name, recursive=True)
    assert not fs.exists(name)


def test_a_failed_write_keeps_the_old_content(fs, name):
    fs.pipe(name, b"old")
    with pytest.raises(KeyError), fs.open(name, "wb", block_size=2) as file:
        file.write(b"unfinished")
        raise KeyError
    assert fs.cat(name) == b"old"


def test_a_reader_does_not_mix_two_files(fs, name):
    fs.pipe(name, b"old")
    with fs.open(name, cache_type="none") as file:
        assert file.read(1) == b"o"
        fs.pipe(name, b"new")
        with pytest.raises(OSError, match="Stale"):
            file.read()


def test_bad_paths_raise_os_errors(fs, name):
    fs.pipe(f"{name}/a", b"")
    for path, message in {"": "Is a dir", "a/b": "Not a dir", "é" * 128: "too long"}.items():
        with pytest.raises(OSError, match=message):
            fs.pipe(f"{name}/{path}", b"")
    with pytest.raises(OSError, match="not empty"):
        fs.rmdir(name)


def test_urls_work_and_their_file_system_can_be_pickled(fs, name):
    with fsspec.open(f"dbos://{name}/a", "w") as file:
        file.write("text")
    assert pickle.loads(pickle.dumps(fsspec.filesystem("dbos"))).cat(f"dbos:///{name}/a") == b"text"


def test_the_option_target_passes_through_fsspec(fs, cluster, name, monkeypatch):
    monkeypatch.setenv("DBOS_CLUSTER_URL", "absent")
    fsspec.get_mapper(f"dbos://{name}", target=cluster.session.conninfo)["key"] = b"value"
    assert fs.cat(f"{name}/key") == b"value"
    monkeypatch.undo()


def test_the_listing_for_pyarrow_starts_with_the_relative_path(fs, name):
    fs.pipe(f"{name}/d/a", b"")
    assert list(fs.find(name, withdirs=True, detail=True)) == [name, f"{name}/d", f"{name}/d/a"]


# The files before, the call, and where each file is afterwards. "!" expects an error and no change.
MOVES_AND_REMOVALS = [
    ("d/a d/old/b", ("mv", "d/*", "d/old/", True), "!"),
    ("d/a.txt", ("mv", "d/*.txt", "d/"), "d/a.txt"),
    ("d/a", ("mv", "d/a", "d"), "d/a"),
    ("q/a q/d/e/c", ("mv", "q", "r", True, 1), "r/a r/d/e/c"),
    ("d/a d/s/b e/s/c", ("mv", "d/*", "e", True), "e/a e/s/b e/s/c"),
    ("d/a d/s/b e/s/c", ("mv", "d/**", "e", True), "e/a e/s/b e/s/c"),
    ("d/a.txt d/s/a.txt d/b", ("mv", "d/**/*.txt", "e"), "e/a.txt e/s/a.txt d/b"),
    ("d/a e/a", ("mv", ["d/a", "e/a"], "f"), "!"),
    ("a b", ("mv", ["a", "b"], ["b", "a"]), "!"),
    ("a", ("mv", ["a", "absent"], ["b", "c"]), "!"),
    ("d/a b", ("mv", ["d", "b"], ["e", "c"], True), "e/a c"),
    ("r[1] r1", ("mv", "r[1]", "s"), "s r1"),
    ("r[1] r1", ("rm", "r[1]"), "- r1"),
    ("d[1]/a d1/a", ("rm", "d[1]/*"), "- d1/a"),
    ("r1 r2", ("rm", "r[1]"), "- r2"),
    ("d/s/a", ("rm", "d/*", True, 1), "!"),
]


@pytest.mark.parametrize("before, call, after", MOVES_AND_REMOVALS)
def test_moves_and_removals_lose_no_other_file(cluster, name, before, call, after):
    def rooted(value):
        if isinstance(value, list):
            return [rooted(one) for one in value]
        return f"/{name}/{value}" if isinstance(value, str) else value

    fs = cluster.files()
    for path in before.split():
        fs.pipe(rooted(path), path.encode())
    with pytest.raises(OSError) if after == "!" else nullcontext():
        getattr(fs, call[0])(*map(rooted, call[1:]))
    places = zip(before.split(), (before if after == "!" else after).split(), strict=True)
    expected = {rooted(new): old.encode() for old, new in places if new != "-"}
    assert {path: fs.cat(path) for path in fs.find(name)} == expected


def test_a_name_with_brackets_is_copied_as_a_name(fs, name, tmp_path):
    fs.pipe({f"{name}/r[1]": b"named", f"{name}/r1": b"matched"})
    fs.copy(f"{name}/r[1]", f"{name}/copy")
    fs.get(f"{name}/r[1]", tmp_path / "copy")
    assert fs.cat(f"{name}/copy") == (tmp_path / "copy").read_bytes() == b"named"


@pytest.mark.long
def test_pandas_writes_and_reads_parquet(fs, name):
    import pandas
    import pyarrow.dataset

    frame = pandas.DataFrame({"n": range(1000), "part": ["a", "b"] * 500})
    frame.to_parquet(f"dbos://{name}/one.parquet")
    assert pandas.read_parquet(f"dbos://{name}/one.parquet").equals(frame)
    frame.to_parquet(f"dbos://{name}/many", partition_cols=["part"])
    assert sorted(pandas.read_parquet(f"dbos://{name}/many").n) == list(frame.n)
    assert pyarrow.dataset.dataset(f"{name}/many", filesystem=fs).count_rows() == 1000


@pytest.mark.long
@pytest.mark.parametrize("parallel", [False, True])
def test_a_file_too_large_for_one_deletion_is_replaced(fs, name, parallel):
    data = os.urandom(70 << 20)
    fs.pipe_file(name, data, parallel=parallel)
    assert fs.cat(name) == data
    fs.pipe(name, b"small")
    assert fs.cat(name) == b"small"


def test_private_files_stay_private(fs, cluster, name, tmp_path):
    def mode(path):
        query = f"SELECT mode FROM fs.files WHERE path = '/{path}'"
        return cluster.connection.execute(query).fetchone()[0]

    (tmp_path / "key").write_text("old")
    (tmp_path / "key").chmod(0o600)
    fs.put(str(tmp_path / "key"), name)
    fs.write_text(name, "new")
    fs.cp(name, f"{name}-copy")
    fs.write_text(f"{name}-other", "new")
    assert [mode(name), mode(f"{name}-copy"), mode(f"{name}-other")] == [0o600, 0o600, 0o644]


def test_a_file_that_lost_a_piece_is_not_published(fs, cluster, name):
    file = fs.open(name, "wb")
    file.write(bytes(5 << 20))
    cluster.connection.execute(
        "SELECT dbfs_truncate(home, user_name, parent, name, 1) FROM directory "
        "WHERE name LIKE '%.part'"
    )
    with pytest.raises(OSError, match="rolled back"):
        file.close()
    assert not fs.exists(name)
