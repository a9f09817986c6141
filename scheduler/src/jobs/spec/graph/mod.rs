//! Graph files: tasks and their dependencies in TOML or JSON.

mod variables;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result};
use dbos_text::{escape, times, units};
use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::{Array, BYTES_MAX, GraphTask, JobSpec, TaskSpec, read_text};
use variables::{Json, Spelt, Toml, Variables};

/// The limit of `sched.submit`.
const TASKS_MAX: usize = 2000;
const EXAMPLE: &str =
    "a task in TOML is: [[task]], name = \"b\", command = [\"echo\", \"hi\"], after = [\"a\"]";

/// A task, or the top level of the file, whose options are the defaults of all tasks. `V` is the
/// value of a variable in the file's format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, bound = "V: Deserialize<'de>")]
struct Entry<V> {
    name: Option<String>,
    #[serde(alias = "task", default = "Tasks::none")]
    tasks: Tasks<V>,
    command: Option<Words>,
    #[serde(alias = "depends_on")]
    after: Option<Words>,
    array: Option<String>,
    cwd: Option<PathBuf>,
    env: Option<Variables<V>>,
    cpus: Option<u32>,
    memory: Option<Value>,
    #[serde(default)]
    resources: BTreeMap<String, u64>,
    constraints: Option<Words>,
    #[serde(alias = "time-limit")]
    time_limit: Option<Value>,
    retries: Option<u32>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum Words {
    One(String),
    Many(Vec<String>),
}

impl Words {
    fn list(&self) -> &[String] {
        match self {
            Self::One(word) => std::slice::from_ref(word),
            Self::Many(words) => words,
        }
    }
}

/// A list of tasks, or a table of tasks by name.
struct Tasks<V>(Vec<Entry<V>>);

impl<V> Tasks<V> {
    fn none() -> Self {
        Self(Vec::new())
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Tasks<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::none())
    }
}

impl<'de, V: Deserialize<'de>> Visitor<'de> for Tasks<V> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a list of tasks, or a table of tasks by name")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(task) = list.next_element()? {
            self.0.push(task);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut table: A) -> Result<Self, A::Error> {
        while let Some((name, task)) = table.next_entry::<String, Entry<V>>()? {
            if task.name.as_ref().is_some_and(|other| *other != name) {
                return Err(A::Error::custom(format!(
                    "task \"{name}\" has a second name"
                )));
            }
            let name = Some(name);
            self.0.push(Entry { name, ..task });
        }
        Ok(self)
    }
}

/// Relative directories in the file start from `cwd`.
pub fn read(path: &Path, cwd: &Path) -> Result<JobSpec> {
    let text = read_text(path, BYTES_MAX)?;
    let spec = parse(&text, cwd);
    let mut spec = spec.map_err(|problem| {
        Failure::usage(format!("{}: {}", escape::path(path), problem.trim_end()))
            .in_lines()
            .hint(EXAMPLE)
    })?;
    if spec.name.is_none() {
        let stem = path.file_stem().and_then(|stem| stem.to_str());
        spec.name = stem.filter(|stem| *stem != "-").map(Into::into);
    }
    Ok(spec)
}

fn parse(text: &str, cwd: &Path) -> Result<JobSpec, String> {
    // Neither format allows a carriage return inside a string.
    let text = text.replace('\r', "\n");
    if text.trim_start().starts_with('{') {
        let file = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        return graph::<Json>(&file, &text, cwd);
    }
    let file = toml::from_str(&text).map_err(|error| error.to_string())?;
    graph::<Toml>(&file, &text, cwd)
}

/// `text` is what `file` was read from.
fn graph<V: Spelt>(file: &Entry<V>, text: &str, cwd: &Path) -> Result<JobSpec, String> {
    if file.command.is_some() || file.after.is_some() || file.array.is_some() {
        return Err("command, after and array belong to a task, not to the top level".into());
    }
    let tasks = &file.tasks.0;
    if !(1..=TASKS_MAX).contains(&tasks.len()) {
        let found = tasks.len();
        return Err(format!(
            "a graph has from 1 to {TASKS_MAX} tasks, but this one has {found}"
        ));
    }
    let defaults = file.options(text, cwd)?;
    let cwd = cwd.join(file.cwd.as_deref().unwrap_or(Path::new("")));
    let task = |index: usize| {
        let task: &Entry<V> = &tasks[index];
        let spec = task.task(text, &cwd);
        spec.map_err(|problem| format!("task \"{}\": {problem}", task.name()))
    };
    let sorted = sort(tasks)?.into_iter().map(task);
    Ok(JobSpec {
        name: file.name.clone(),
        tasks: sorted.collect::<Result<_, _>>()?,
        task: defaults,
        ..JobSpec::default()
    })
}

impl<V: Spelt> Entry<V> {
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    fn after(&self) -> &[String] {
        self.after.as_ref().map_or(&[], Words::list)
    }

    fn options(&self, text: &str, cwd: &Path) -> Result<TaskSpec, String> {
        let mut spec = TaskSpec {
            cpus: self.cpus.map(Into::into),
            retries: self.retries,
            constraints: self.constraints.as_ref().map(|all| all.list().to_vec()),
            resources: self.resources.clone(),
            ..TaskSpec::default()
        };
        if let Some(path) = &self.cwd {
            spec.name_directory(cwd.join(path).to_string_lossy());
        }
        if let Some(variables) = &self.env {
            spec.env.extend(variables.read(text)?);
        }
        if let Some(memory) = &self.memory {
            let bytes = units::size(&text_of(memory, ""));
            spec.memory = Some(bytes.map_err(|problem| format!("memory: {problem}"))?);
        }
        if let Some(limit) = &self.time_limit {
            let limit = times::duration(&text_of(limit, "s"));
            let limit = limit.map_err(|problem| format!("time_limit: {problem}"))?;
            spec.time_limit = Some(limit);
        }
        Ok(spec)
    }

    fn task(&self, text: &str, cwd: &Path) -> Result<GraphTask, String> {
        let words = match &self.command {
            Some(Words::One(line)) if needs_shell(line.trim()) => {
                return Err("no shell reads a command; write [\"sh\", \"-c\", \"LINE\"]".into());
            }
            Some(Words::One(line)) => shlex::split(line).ok_or("a quote is not closed")?,
            Some(Words::Many(words)) => words.clone(),
            None => Vec::new(),
        };
        if words.is_empty() || !self.tasks.0.is_empty() {
            return Err("a task has a command, and no tasks of its own".into());
        }
        let array = self.array.as_deref().map(str::parse::<Array>).transpose();
        let array = array.map_err(|problem| format!("array: {problem}"))?;
        if array.as_ref().is_some_and(|array| array.throttle.is_some()) {
            return Err("array: an array in a graph has no throttle".into());
        }
        Ok(GraphTask {
            array: array.map(|array| array.ranges).unwrap_or_default(),
            name: self.name().into(),
            after: self.after().to_vec(),
            task: TaskSpec {
                command: words,
                ..self.options(text, cwd)?
            },
        })
    }
}

/// True if a shell would find an operator, a pattern or an expansion in the line.
fn needs_shell(line: &str) -> bool {
    let (mut quote, mut letters) = (None, line.chars());
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => _ = letters.next(),
            (_, '$' | '`') | (None, '|' | '&' | ';' | '<' | '>' | '*' | '\n') => return true,
            (None, '\'' | '"') => quote = Some(letter),
            _ => {}
        }
    }
    false
}

/// A string as it is, and a number with `unit`.
fn text_of(value: &Value, unit: &str) -> String {
    value
        .as_str()
        .map_or_else(|| format!("{value}{unit}"), Into::into)
}

/// The indexes of the tasks, each after those that it depends on, and otherwise in the file's order.
fn sort<V: Spelt>(tasks: &[Entry<V>]) -> Result<Vec<usize>, String> {
    let mut by_name = HashMap::new();
    for (index, task) in tasks.iter().enumerate() {
        if task.name().is_empty() {
            return Err(format!("task {} has no name", index + 1));
        } else if by_name.insert(task.name(), index).is_some() {
            return Err(format!("two tasks have the name \"{}\"", task.name()));
        }
    }
    let mut blockers = vec![BTreeSet::new(); tasks.len()];
    let mut followers = vec![Vec::new(); tasks.len()];
    for (index, task) in tasks.iter().enumerate() {
        for name in task.after() {
            let unknown = || {
                format!(
                    "task \"{}\" runs after the unknown task \"{name}\"",
                    task.name()
                )
            };
            let before = *by_name.get(name.as_str()).ok_or_else(unknown)?;
            blockers[index].insert(before);
            followers[before].push(index);
        }
    }
    let mut ready: BTreeSet<usize> = (0..tasks.len())
        .filter(|i| blockers[*i].is_empty())
        .collect();
    let mut sorted = Vec::new();
    while let Some(index) = ready.pop_first() {
        sorted.push(index);
        for follower in &followers[index] {
            if blockers[*follower].remove(&index) && blockers[*follower].is_empty() {
                ready.insert(*follower);
            }
        }
    }
    // Each task that is left has a blocker that is left, so following them must close a cycle.
    let mut path = Vec::new();
    let mut next = blockers.iter().position(|left| !left.is_empty());
    while let Some(index) = next {
        if let Some(start) = path.iter().position(|seen| *seen == index) {
            let cycle = path[start..].iter().chain([&index]);
            let names: Vec<&str> = cycle.map(|index: &usize| tasks[*index].name()).collect();
            return Err(format!("the graph has a cycle: {}", names.join(" after ")));
        }
        path.push(index);
        next = blockers[index].first().copied();
    }
    Ok(sorted)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed(text: &str) -> Result<Value, String> {
        parse(text, Path::new("/home")).map(|spec| spec.to_json())
    }

    #[test]
    fn toml_and_json_give_the_same_sorted_graph() {
        let expected = json!({"memory": 1 << 30, "tasks": [
            {"name": "a", "command": ["echo", "x y"], "after": [], "cwd": "/home/in",
             "env": {"DBOS_TASK_CWD": "named"}},
            {"name": "b", "command": ["true"], "after": ["a"], "env": {"N": "1"}, "time_limit_s": 90.0},
        ]});
        let list = "memory = '1G'\n[[task]]\nname = 'b'\ncommand = ['true']\nafter = 'a'\n\
                    env = { N = 1 }\ntime_limit = 90\n\
                    [[task]]\nname = 'a'\ncommand = 'echo \"x y\"'\ncwd = 'in'\n";
        let table = r#"{"memory": "1GiB", "tasks": {
            "b": {"command": "true", "after": ["a"], "env": {"N": "1"}, "time_limit": "01:30"},
            "a": {"command": ["echo", "x y"], "cwd": "in"}}}"#;
        assert_eq!(parsed(list), Ok(expected.clone()));
        assert_eq!(parsed(table), Ok(expected));
    }

    #[test]
    fn a_variable_keeps_its_spelling() {
        let toml = |value| format!("tasks.env = {{ command = 'true', env.V = {value} }}");
        let json = |value| {
            format!(r#"{{"task": [{{"name": "a", "command": "true", "env": {{"V": {value} }}}}]}}"#)
        };
        let value = |text: String| parsed(&text).map(|spec| spec["tasks"][0]["env"]["V"].clone());
        for spelling in [
            "3.10",
            "1e3",
            "-0",
            "true",
            "123456789012345678901234567890",
        ] {
            assert_eq!(value(json(spelling)), Ok(spelling.into()));
        }
        for spelling in [
            "3.10",
            "0o22",
            "1_000",
            "+1",
            "inf",
            "2030-01-31",
            "01:30:00",
        ] {
            assert_eq!(value(toml(spelling)), Ok(spelling.into()));
        }
        for text in [toml(r#""a\tb""#), json(r#""a\tb""#)] {
            assert_eq!(value(text), Ok("a\tb".into()));
        }
        for text in [
            json("null"),
            json("[1]"),
            json("{}"),
            toml("[1]"),
            toml("{}"),
        ] {
            assert!(value(text).unwrap_err().contains("\"V\" must be"));
        }
        assert!(value(json(r#"1, "V": 2"#)).unwrap_err().contains("twice"));
    }

    #[test]
    fn each_mistake_is_named() {
        let task =
            |name, after| format!("[[task]]\nname = '{name}'\ncommand = 'true'\nafter = {after}\n");
        for (text, expected) in [
            (
                task("x", "'a'") + &task("a", "'b'") + &task("b", "'a'"),
                "cycle: a after b after a",
            ),
            (task("a", "'a'"), "cycle: a after a"),
            (task("a", "'z'"), "unknown task \"z\""),
            (task("a", "[]").repeat(2), "two tasks have the name"),
            (task("a", "[]") + "cpu = 2", "unknown field `cpu`"),
            (task("a", "[]") + "memory = 4", "4GiB"),
            (task("a", "[]").replace("true", "a > b"), "no shell"),
            (task("a", "[]") + "array = '1-4%2'", "no throttle"),
            (String::new(), "from 1 to 2000 tasks"),
        ] {
            let error = parsed(&text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
