//! Compares and writes rows in batches.
//!
//! Foreign keys and unique indexes decide the order. A batch that one of them blocks is tried again
//! after the others. If no batch makes progress, the blocked ones are halved.

use std::collections::{BTreeMap, HashMap};

use tokio_postgres::{Client, error::SqlState};

use super::change::{Action, Change, Found, Image, State};
use super::statements::Batch;
use super::table::Table;
use super::{Error, OnConflict, Report, Result, Undo};

const BATCH_ROWS: usize = 5000;
const BATCH_BYTES: usize = 4 << 20;
/// Bounds the search for an order, during which the tables are locked.
const BLOCKED_MAX: usize = 2000;

/// The values of one change: those that find its row, and those to write.
type Item = (usize, (Image, Image));

struct Step {
    table: usize,
    action: Action,
    items: Vec<Item>,
    /// Why its last attempt failed.
    blocked: String,
}

impl Undo {
    /// Groups items of one table and the same columns, within the bounds of a batch.
    fn group(&self, items: impl Iterator<Item = Item>) -> Vec<(usize, Vec<Item>)> {
        let mut groups: BTreeMap<_, (Vec<Vec<Item>>, usize)> = BTreeMap::new();
        for item in items {
            let (index, (find, set)) = &item;
            let columns = |image: &Image| image.keys().copied().collect::<Vec<_>>();
            let shape = (self.changes[*index].table, columns(find), columns(set));
            let (batches, bytes) = groups.entry(shape).or_default();
            if *bytes > BATCH_BYTES || batches.last().is_none_or(|last| last.len() == BATCH_ROWS) {
                batches.push(Vec::new());
                *bytes = 0;
            }
            let values = find.values().chain(set.values()).flatten();
            *bytes += values.map(String::len).sum::<usize>();
            let last = batches.len() - 1;
            batches[last].push(item);
        }
        let groups = groups.into_iter();
        let flat =
            groups.flat_map(|((table, ..), (all, _))| all.into_iter().map(move |one| (table, one)));
        flat.collect()
    }

    fn batch<'a>(&'a self, table: usize, items: &'a [Item]) -> Batch<'a> {
        Batch {
            table: &self.tables[table],
            rows: items.iter().map(|(_, values)| values).collect(),
        }
    }

    /// For each change that has an `image`, the number of current rows with those values.
    async fn count(
        &self,
        client: &Client,
        indexes: impl Iterator<Item = &usize>,
        image: impl Fn(&Change, &Table) -> Option<Image>,
    ) -> Result<HashMap<usize, i64>> {
        let items = indexes.filter_map(|index| {
            let change = &self.changes[*index];
            let image = image(change, &self.tables[change.table])?;
            Some((*index, (image, Image::new())))
        });
        let mut counts = HashMap::new();
        for (table, items) in self.group(items) {
            let batch = self.batch(table, &items);
            for row in batch.run(client, &batch.count()).await? {
                counts.insert(items[row.get::<_, i64>(0) as usize - 1].0, row.get(1));
            }
        }
        Ok(counts)
    }

    /// Compares changes with the current rows.
    pub(super) async fn probe(&self, client: &Client, indexes: &[usize]) -> Result<Vec<Found>> {
        let after = self.count(client, indexes.iter(), |change, _| change.after.clone());
        let after = after.await?;
        let others = indexes.iter().filter(|index| !after.contains_key(index));
        let keys = self.count(client, others, Change::identity).await?;
        let is_keyed = |index: usize| self.tables[self.changes[index].table].has_key();
        // A row that is as the actor left it needs no second comparison.
        let may_be_back = |index: &&usize| {
            !is_keyed(**index)
                || keys.contains_key(*index)
                || (after.contains_key(*index) && self.changes[**index].keeps_values())
        };
        let before = self.count(client, indexes.iter().filter(may_be_back), Change::restored);
        let before = before.await?;
        let values = |index: usize| (self.changes[index].table, &self.changes[index].after);
        let mut twins = HashMap::new();
        for index in indexes.iter().filter(|index| !is_keyed(**index)) {
            *twins.entry(values(*index)).or_insert(0) += 1;
        }
        let found = |index: &usize| {
            let of = |counts: &HashMap<usize, i64>| counts.get(index).copied().unwrap_or(0);
            Found {
                key: of(&keys) + of(&after),
                before: of(&before),
                after: of(&after),
                twins: twins.get(&values(*index)).copied().unwrap_or(0),
            }
        };
        Ok(indexes.iter().map(found).collect())
    }

    /// Writes the rows whose state has an action, and checks what the triggers have left of them.
    pub(super) async fn apply(
        &self,
        client: &Client,
        states: &mut [State],
        report: &mut Report,
    ) -> Result<()> {
        let actions = states.iter().enumerate();
        let actions = actions.filter_map(|(index, state)| Some((index, state.action?)));
        let actions: Vec<_> = actions.collect();
        self.write(client, &actions, states).await?;
        if !self.tables.iter().any(|table| table.has_triggers) {
            return Ok(());
        }
        // A trigger may have changed a row of another table again, such as a total.
        let mut again = self.unrestored(client, states).await?;
        again.retain(|(index, _)| !self.tables[self.changes[*index].table].has_triggers);
        self.write(client, &again, states).await?;
        let altered = self.unrestored(client, states).await?.len();
        if altered > 0 && !self.request.partial {
            return Err(Error::Refused(format!(
                "triggers would leave {altered} of the reverted rows with other values; disable \
                 those triggers, or accept their values with --partial"
            )));
        } else if altered > 0 {
            let note = format!("triggers left {altered} of the reverted rows with other values");
            report.notes.push(note);
        }
        Ok(())
    }

    async fn unrestored(&self, client: &Client, states: &[State]) -> Result<Vec<(usize, Action)>> {
        let written = (0..states.len()).filter(|index| states[*index].action.is_some());
        let written: Vec<usize> = written.collect();
        let found = self.probe(client, &written).await?;
        let action = |(index, found): (usize, Found)| {
            let change = &self.changes[index];
            Some((index, change.action(&self.tables[change.table], found)?))
        };
        Ok(written.into_iter().zip(found).filter_map(action).collect())
    }

    /// The first order to try: deletes, updates and inserts, each with the newest change first.
    fn steps(&self, actions: &[(usize, Action)]) -> Vec<Step> {
        let mut actions = actions.to_vec();
        actions.sort_by_key(|(index, _)| self.changes[*index].events.last());
        let mut steps = Vec::new();
        for action in [Action::Delete, Action::Update, Action::Insert] {
            let item = |(index, _): &(usize, Action)| {
                let change = &self.changes[*index];
                let table = &self.tables[change.table];
                let (find, mut set) = match action {
                    Action::Delete => (change.identity(table)?, Image::new()),
                    Action::Update => (change.identity(table)?, change.restored(table)?),
                    Action::Insert => (Image::new(), change.before.clone()?),
                };
                set.retain(|at, value| {
                    !table.columns[*at].is_generated && find.get(at) != Some(&*value)
                });
                Some((*index, (find, set)))
            };
            let own = actions.iter().rev().filter(|(_, own)| *own == action);
            let groups = self.group(own.filter_map(item)).into_iter();
            steps.extend(groups.map(|(table, items)| Step {
                table,
                action,
                items,
                blocked: String::new(),
            }));
        }
        steps
    }

    async fn write(
        &self,
        client: &Client,
        actions: &[(usize, Action)],
        states: &mut [State],
    ) -> Result<()> {
        let (mut steps, mut blocked) = (self.steps(actions), 0);
        while !steps.is_empty() {
            let count = steps.len();
            steps = self.attempt_all(client, steps, false).await?;
            blocked += steps.len();
            if steps.len() == count || blocked > BLOCKED_MAX {
                if blocked > BLOCKED_MAX || steps.iter().all(|step| step.items.len() == 1) {
                    break;
                }
                steps = steps.into_iter().flat_map(Step::halves).collect();
            }
        }
        // Rows that exchange unique values block each other in every order.
        let left = |steps: &[Step]| -> Vec<(usize, Action)> {
            let items = steps
                .iter()
                .flat_map(|step| step.items.iter().map(|item| (item.0, step.action)));
            items.collect()
        };
        let joined = self
            .attempt_all(client, self.steps(&left(&steps)), true)
            .await?;
        let joined = self.attempt_all(client, joined, false).await?;
        let skips = self.request.on_conflict == OnConflict::Skip && blocked <= BLOCKED_MAX;
        for step in joined {
            if !skips || step.action != Action::Delete {
                let table = &self.tables[step.table].name;
                let why = step.blocked;
                return Err(Error::Refused(format!(
                    "rows of {table} cannot be reverted: {why}"
                )));
            }
            for (index, _) in &step.items {
                states[*index] = State {
                    action: None,
                    conflict: Some(step.blocked.clone()),
                };
            }
        }
        Ok(())
    }

    /// Returns the steps that are blocked.
    async fn attempt_all(
        &self,
        client: &Client,
        steps: Vec<Step>,
        replaces: bool,
    ) -> Result<Vec<Step>> {
        let mut left = Vec::new();
        for step in steps {
            if let Some(blocked) = self.attempt(client, &step, replaces).await? {
                left.push(Step { blocked, ..step });
            }
        }
        Ok(left)
    }

    /// Runs a step, or returns what blocks it.
    async fn attempt(
        &self,
        client: &Client,
        step: &Step,
        replaces: bool,
    ) -> Result<Option<String>> {
        let batch = self.batch(step.table, &step.items);
        let (sql, deletes) = match step.action {
            Action::Delete => (batch.delete(), true),
            Action::Update if replaces => (batch.replace(), true),
            Action::Update => (batch.update(), false),
            Action::Insert => (batch.insert(), false),
        };
        for reference in &batch.table.references {
            let clears = step.action == Action::Update
                && reference.clears_on_update
                && batch.writes_target_of(reference);
            if clears || (deletes && reference.acts_on_delete) {
                let sql = batch.referenced(reference, step.action == Action::Delete);
                if !batch.run(client, &sql).await?.is_empty() {
                    let child = &reference.table;
                    return Ok(Some(format!(
                        "a cascade would change other rows of {child}"
                    )));
                }
            }
        }
        // A column that has held a value takes it back unchanged, even if its modifier forbids it.
        let is_verbatim = !batch.table.was_altered;
        let start = format!("SAVEPOINT step; SET LOCAL dbos.verbatim = {is_verbatim}");
        client.batch_execute(&start).await?;
        let Err(error) = batch.run(client, &sql).await else {
            client
                .batch_execute("SET LOCAL dbos.verbatim = off; RELEASE step")
                .await?;
            return Ok(None);
        };
        let orders = [
            SqlState::UNIQUE_VIOLATION,
            SqlState::EXCLUSION_VIOLATION,
            SqlState::FOREIGN_KEY_VIOLATION,
        ];
        let Some(cause) = error
            .as_db_error()
            .filter(|cause| orders.contains(cause.code()))
        else {
            return Err(error.into());
        };
        client
            .batch_execute("ROLLBACK TO step; RELEASE step")
            .await?;
        let detail = cause.detail().map(|detail| format!("; {detail}"));
        Ok(Some(
            cause.message().to_owned() + &detail.unwrap_or_default(),
        ))
    }
}

impl Step {
    fn halves(mut self) -> impl Iterator<Item = Self> {
        let second = Self {
            items: self.items.split_off(self.items.len() / 2),
            blocked: self.blocked.clone(),
            ..self
        };
        [self, second]
            .into_iter()
            .filter(|step| !step.items.is_empty())
    }
}
