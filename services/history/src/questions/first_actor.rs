//! The aggregates `first_actor(actor, at, tie)` and `last_actor(actor, at, tie)`. They return the
//! actor of a group's first or last row, in the order of `at`, the integer `tie` and `actor`.
//!
//! DataFusion's `first_value(... ORDER BY ...)` is far slower, because it boxes each row's sort key.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::datatypes::{DataType, FieldRef, Int64Type, TimestampMicrosecondType};
use datafusion::common::{Result, not_impl_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};

use crate::archive::columns::{int8s, schema, texts, times};

/// The arguments, and also the state: merging states is the same as adding rows.
const COLUMNS: &str = "actor text, at timestamptz, tie int8";

pub fn aggregates() -> [AggregateUDF; 2] {
    let columns = schema(COLUMNS);
    let types = Vec::from_iter(columns.fields().iter().map(|f| f.data_type().clone()));
    let ends = [
        ("first_actor", Ordering::Less),
        ("last_actor", Ordering::Greater),
    ];
    ends.map(|(name, wins)| {
        AggregateUDF::from(Function {
            name,
            wins,
            signature: Signature::exact(types.clone(), Volatility::Immutable),
        })
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    name: &'static str,
    /// How a row compares with the one that it replaces.
    wins: Ordering,
    signature: Signature,
}

impl AggregateUDFImpl for Function {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8View)
    }

    fn accumulator(&self, _args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        not_impl_err!("{} needs GROUP BY, and takes no DISTINCT", self.name)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let rename = |field: &FieldRef| {
            let name = format_state_name(args.name, field.name());
            Arc::new(field.as_ref().clone().with_name(name))
        };
        Ok(schema(COLUMNS).fields().iter().map(rename).collect())
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !args.is_distinct
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Winners {
            wins: self.wins,
            rows: Vec::new(),
            text_bytes: 0,
        }))
    }
}

struct Winner {
    at: i64,
    tie: i64,
    actor: Option<Box<str>>,
}

impl Winner {
    fn text_bytes(&self) -> usize {
        self.actor.as_deref().map_or(0, str::len)
    }
}

struct Winners {
    wins: Ordering,
    /// By group.
    rows: Vec<Option<Winner>>,
    text_bytes: usize,
}

fn refuse_filter(filter: Option<&BooleanArray>) -> Result<()> {
    match filter {
        Some(_) => not_impl_err!("first_actor and last_actor take no FILTER"),
        None => Ok(()),
    }
}

impl GroupsAccumulator for Winners {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        refuse_filter(filter)?;
        self.merge_batch(values, groups, group_count)
    }

    /// Skips the rows without a time.
    fn merge_batch(&mut self, values: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        let actors = values[0].as_string_view();
        let ats = values[1].as_primitive::<TimestampMicrosecondType>();
        let ties = values[2].as_primitive::<Int64Type>();
        self.rows.resize_with(count, || None);
        for (row, &group) in groups.iter().enumerate() {
            let (at, tie) = (ats.value(row), ties.value(row));
            let actor = actors.is_valid(row).then(|| actors.value(row));
            let beats = |old: &Winner| {
                (at, tie, actor).cmp(&(old.at, old.tie, old.actor.as_deref())) == self.wins
            };
            if ats.is_valid(row) && self.rows[group].as_ref().is_none_or(beats) {
                let actor = actor.map(Into::into);
                let new = Winner { at, tie, actor };
                self.text_bytes += new.text_bytes();
                let old = self.rows[group].replace(new);
                self.text_bytes -= old.as_ref().map_or(0, Winner::text_bytes);
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        Ok(self.state(emit_to)?.swap_remove(0))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let taken = emit_to.take_needed(&mut self.rows);
        let rows = || taken.iter().map(Option::as_ref);
        self.text_bytes -= rows().flatten().map(Winner::text_bytes).sum::<usize>();
        Ok(vec![
            texts(rows().map(|row| row?.actor.as_deref())),
            times(rows().map(|row| Some(row?.at))),
            int8s(rows().map(|row| Some(row?.tie))),
        ])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        refuse_filter(filter)?;
        Ok(values.to_vec())
    }

    fn size(&self) -> usize {
        self.rows.capacity() * size_of::<Option<Winner>>() + self.text_bytes
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::RecordBatch;
    use datafusion::arrow::util::pretty::pretty_format_batches;
    use datafusion::datasource::MemTable;
    use datafusion::prelude::{SessionConfig, SessionContext};

    use super::*;

    /// The rows have many ties, and some have no actor.
    fn random_batch(random: &mut fastrand::Rng) -> RecordBatch {
        let actors = [None, Some("user:ann"), Some("job:0/123456789012")];
        let columns = vec![
            texts((0..200).map(|_| actors[random.usize(..3)])),
            times((0..200).map(|_| Some(random.i64(-2..3)))),
            int8s((0..200).map(|_| Some(random.i64(-1..2)))),
            int8s((0..200).map(|_| Some(random.i64(0..300)))),
        ];
        RecordBatch::try_new(schema(&format!("{COLUMNS}, g int8")), columns).unwrap()
    }

    #[tokio::test]
    async fn the_aggregates_agree_with_first_value_and_last_value() {
        let mut random = fastrand::Rng::with_seed(1);
        let parts = Vec::from_iter(
            (0..3).map(|_| Vec::from_iter((0..4).map(|_| random_batch(&mut random)))),
        );
        let table = Arc::new(MemTable::try_new(parts[0][0].schema(), parts).unwrap());
        let ours = "first_actor(actor, at, tie) AS f, last_actor(actor, at, tie) AS l";
        let theirs = "first_value(actor ORDER BY at, tie, actor NULLS FIRST) AS f, \
            last_value(actor ORDER BY at, tie, actor NULLS FIRST) AS l";
        // After few rows of many groups, DataFusion passes rows on as states.
        for probed_rows in [1, 100_000] {
            let mut config = SessionConfig::new().with_target_partitions(3);
            let options = &mut config.options_mut().execution;
            options.skip_partial_aggregation_probe_rows_threshold = probed_rows;
            options.skip_partial_aggregation_probe_ratio_threshold = 0.1;
            let context = SessionContext::new_with_config(config);
            context.register_table("t", table.clone()).unwrap();
            for aggregate in aggregates() {
                context.register_udaf(aggregate);
            }
            let mut answers = Vec::new();
            for list in [ours, theirs] {
                let query = format!("SELECT g, {list} FROM t GROUP BY g ORDER BY g");
                let rows = context.sql(&query).await.unwrap().collect().await.unwrap();
                answers.push(pretty_format_batches(&rows).unwrap().to_string());
            }
            assert!(answers[0].lines().count() > 250);
            assert_eq!(answers[0], answers[1]);
        }
    }
}
