"""The pickled forms of calls and of their outcomes."""

import importlib
import pickle
import sys
import traceback
from concurrent.futures import Future
from typing import Any

import cloudpickle

from ..errors import Error, RemoteTraceback

TRACEBACK_CHARACTERS_MAX = 10_000


def dump(value: object) -> bytes:
    pickled: bytes = cloudpickle.dumps(value)
    return pickled


def run(call: bytes) -> bytes:
    """Runs a call, and returns its outcome: a pickled value, and a traceback if it was raised."""
    try:
        function, args, kwargs = pickle.loads(call)
        return pickle.dumps((dump(function(*args, **kwargs)), None))
    except BaseException as error:
        return failure(error)


def run_with_path(path: list[str], call: bytes) -> object:
    """Wraps a call whose submitter has changed `sys.path`. Unpickling the call imports modules."""
    if sys.path[: len(path)] != path:
        sys.path[:] = path + [folder for folder in sys.path if folder not in path]
        importlib.invalidate_caches()
    function, args, kwargs = pickle.loads(call)
    return function(*args, **kwargs)


def failure(error: BaseException) -> bytes:
    """The outcome for an exception. One that does not survive pickling becomes an `Error`."""
    text = "".join(traceback.format_exception(error))
    if len(text) > TRACEBACK_CHARACTERS_MAX:
        half = TRACEBACK_CHARACTERS_MAX // 2
        text = f"{text[:half]}\n...\n{text[-half:]}"
    try:
        pickled = dump(error)
        pickle.loads(pickled)
    except Exception:
        pickled = pickle.dumps(Error(traceback.format_exception_only(error)[0][:1000].strip()))
    return pickle.dumps((pickled, text))


def resolve(future: Future[Any], outcome: bytes) -> None:
    pickled, text = pickle.loads(outcome)
    try:
        value = pickle.loads(pickled)
    except Exception as error:
        value = error
    else:
        if text is None:
            future.set_result(value)
            return
    if text is not None:
        # The exception may be a frozen dataclass.
        BaseException.__setattr__(value, "__cause__", RemoteTraceback(f"\n{text}"))
    future.set_exception(value)
