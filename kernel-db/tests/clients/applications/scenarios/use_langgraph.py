"""LangGraph interrupts a graph, resumes it from its checkpoint, and uses its long-term store."""

import operator
import os
from typing import Annotated, TypedDict

from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, StateGraph
from langgraph.store.postgres import PostgresStore
from langgraph.types import Command, interrupt
from support import URL, equal

os.environ["LANGSMITH_TRACING"] = "false"


class State(TypedDict):
    log: Annotated[list[str], operator.add]


builder = StateGraph(State)
builder.add_node("draft", lambda state: {"log": ["drafted"]})
builder.add_node("review", lambda state: {"log": [interrupt("approve?")]})
builder.add_edge(START, "draft").add_edge("draft", "review")
thread = {"configurable": {"thread_id": "one"}}

with PostgresSaver.from_conn_string(URL) as saver:
    saver.setup()
    builder.compile(checkpointer=saver).invoke({"log": ["asked"]}, thread)

with PostgresSaver.from_conn_string(URL) as saver:
    graph = builder.compile(checkpointer=saver)
    equal(graph.get_state(thread).next, ("review",))
    equal(graph.invoke(Command(resume="approved"), thread)["log"], ["asked", "drafted", "approved"])
    equal([len(state.values["log"]) for state in graph.get_state_history(thread)], [3, 2, 1, 0])
    equal(len(list(saver.list(thread, filter={"source": "input"}))), 1)
    saver.delete_thread("one")
    equal(saver.get(thread), None)

with PostgresStore.from_conn_string(URL) as store:
    store.setup()
    store.put(("users", "ada", "likes"), "drink", {"name": "coffee", "cups": 1})
    store.put(("users", "ada", "likes"), "drink", {"name": "tea", "cups": 3}, ttl=60)
    store.put(("users", "alan", "likes"), "drink", {"name": "milk", "cups": 1})
    equal(store.get(("users", "ada", "likes"), "drink").value["name"], "tea")
    found = store.search(("users",), filter={"cups": {"$gt": 2}})
    equal([item.value["name"] for item in found], ["tea"])
    equal(store.list_namespaces(max_depth=2), [("users", "ada"), ("users", "alan")])
    equal(store.sweep_ttl(), 0)
    store.delete(("users", "ada", "likes"), "drink")
    equal([item.value["name"] for item in store.search(("users",))], ["milk"])
