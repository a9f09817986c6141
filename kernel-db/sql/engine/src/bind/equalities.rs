//! IN with a list, and NULLIF. Both compare as `=` does, so each pair of operands has its own types.

use sqlparser::ast;

use super::call::Call;
use super::coerce::{compared_as, no_operator};
use super::rows::row_fields;
use super::{Binder, Typed};
use crate::cast::{self, CastContext};
use crate::catalog::Flag;
use crate::plan::{CompareOp, Expr, InList};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

fn in_list(expr: Expr, list: Vec<Expr>, negated: bool) -> Expr {
    Expr::In(Box::new(InList {
        expr,
        list,
        negated,
    }))
}

/// True if one type for all operands compares each pair as `=` would.
fn are_alike(operands: &[Typed]) -> bool {
    let types = operands.iter().map(|operand| operand.data_type);
    let mut known = types.filter(|of| *of != DataType::Unknown);
    let first = known.next().unwrap_or(DataType::Unknown);
    known.all(|of| of == first || of.is_int() && first.is_int())
}

/// True if the result of `=` can depend on the type in which such a value is compared.
fn compares_by_partner(of: DataType) -> bool {
    use DataType::{Bpchar, Citext, Date, Float4, Float8, Name, Timestamp};
    matches!(
        of,
        Float4 | Float8 | Bpchar | Citext | Name | Date | Timestamp
    )
}

/// True if PostgreSQL has an `=` that takes the left operand as it is, though the types differ.
fn keeps_left_type(left: DataType, compared: DataType) -> bool {
    use DataType::{Date, Float4, Float8, Name, Text, Timestamp, Timestamptz};
    matches!(
        (left, compared),
        (Float4, Float8) | (Date, Timestamp) | (Date | Timestamp, Timestamptz) | (Name, Text)
    )
}

impl Binder<'_> {
    pub(super) fn in_list(
        &mut self,
        value: &ast::Expr,
        list: &[ast::Expr],
        negated: bool,
    ) -> Result<Typed> {
        if let Some(fields) = row_fields(value) {
            return self.row_in_list(value, &fields, list, negated);
        }
        let mut all = vec![self.expr(value)?];
        super::lists::each_item(self, list, &mut |binder, item| {
            binder.expr(item).map(|item| all.push(item))
        })?;
        let test = if are_alike(&all) {
            let (mut exprs, _) = self.unify(all, "IN")?;
            in_list(exprs.remove(0), exprs, negated)
        } else {
            if all
                .iter()
                .any(|operand| compares_by_partner(operand.data_type))
            {
                Flag::RETYPED.note();
            }
            self.in_mixed_list(all.remove(0), all, negated)?
        };
        Ok(Typed::new(test, DataType::Bool))
    }

    /// One test for each type in which `value` is compared.
    fn in_mixed_list(&mut self, value: Typed, items: Vec<Typed>, negated: bool) -> Result<Expr> {
        let mut groups: Vec<(DataType, Vec<Expr>)> = Vec::new();
        for item in self.unify_constants(value.data_type, items)? {
            let missing = no_operator("=", value.data_type, item.data_type);
            let compared = if value.data_type.is_int() && item.data_type.is_int() {
                Some(crate::functions::wider(value.data_type, item.data_type))
            } else {
                compared_as(value.data_type, item.data_type).filter(|of| of.is_ordered())
            };
            let Some(compared) = compared else {
                return Err(missing);
            };
            let item = self.coerce(item, compared, CastContext::Implicit)?;
            let item = item.ok_or(missing)?;
            match groups.iter_mut().find(|(of, _)| *of == compared) {
                Some((_, list)) => list.push(item),
                None => groups.push((compared, vec![item])),
            }
        }
        let mut tests = Vec::with_capacity(groups.len());
        for (compared, list) in groups {
            let left = self.coerce(value.clone(), compared, CastContext::Implicit)?;
            let left = left.ok_or_else(|| no_operator("=", value.data_type, compared))?;
            tests.push(in_list(left, list, negated));
        }
        Ok(if tests.len() == 1 {
            tests.remove(0)
        } else if negated {
            Expr::And(tests)
        } else {
            Expr::Or(tests)
        })
    }

    /// As in PostgreSQL, two or more items without columns get a type in common with the value.
    fn unify_constants(&mut self, of_value: DataType, items: Vec<Typed>) -> Result<Vec<Typed>> {
        let is_constant = |item: &Typed| item.expr.max_column().is_none();
        let constants = items.iter().filter(|item| is_constant(item));
        let mut types = vec![of_value];
        types.extend(constants.map(|item| item.data_type));
        let common = match cast::common_type(&types, "IN") {
            Ok(common) if types.len() > 2 && common != DataType::Record => common,
            _ => return Ok(items),
        };
        let unify = |item: Typed| {
            if !is_constant(&item) {
                return Ok(item);
            }
            Ok(Typed::new(self.assign(item, common, None)?, common))
        };
        items.into_iter().map(unify).collect()
    }

    /// The result is the left side as `=` takes it: `NULLIF(5, 2.0)` is a numeric.
    pub(super) fn null_if(&mut self, call: &Call<'_>) -> Result<Typed> {
        let [left, right] = call.args.as_slice() else {
            return Err(Error::syntax("nullif takes two arguments"));
        };
        let left = self.expr(left)?;
        let right = self.expr(right)?;
        let compared = match compared_as(left.data_type, right.data_type) {
            None | Some(DataType::Varchar) => DataType::Text,
            Some(compared) => compared,
        };
        if keeps_left_type(left.data_type, compared) {
            Flag::RETYPED.note();
            let operand = Typed::new(Expr::Operand, left.data_type);
            let is_equal = self.compare(CompareOp::Eq, operand, right)?;
            let case = Expr::Case {
                whens: vec![(is_equal, Expr::Const(Value::Null))],
                otherwise: Some(Box::new(Expr::Operand)),
            };
            let switch = Expr::Switch(Box::new((left.expr, case)));
            return Ok(Typed::new(switch, left.data_type));
        }
        let (left, right) = self.comparable("=", left, right)?;
        let null_if = Expr::NullIf(Box::new(left), Box::new(right));
        Ok(Typed::new(null_if, compared))
    }
}
