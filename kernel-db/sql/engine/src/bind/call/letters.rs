//! Chooses how a call treats letters: by the database's locale, the collation and `citext`.

use crate::bind::{Binder, Typed};
use crate::catalog::Flag;
use crate::functions::regex::letters::{folds_citext, takes_regex};
use crate::functions::regex::released;
use crate::functions::resolve_function;
use crate::plan::Expr;
use crate::{Category, DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_types::letters::{Collation, Mode};

impl Binder<'_> {
    /// Binds one node. Its operands' collation passes on to it, if it holds strings.
    pub(in crate::bind) fn with_collation(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<Typed>,
    ) -> Result<Typed> {
        let (bound, mut collation) = self.apart(bind);
        let bound = bound?;
        let category = bound.data_type.scalar().category();
        if !matches!(category, Category::String | Category::Unknown) {
            return Ok(bound);
        }
        if bound.data_type == DataType::Name || self.is_c_column(&bound.expr) {
            collation = collation.max(Collation::ImplicitC);
        }
        self.collation = self.collation.max(collation);
        Ok(bound)
    }

    /// Binds what does not pass its collation on, and returns that too.
    pub(in crate::bind) fn apart<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> T,
    ) -> (T, Collation) {
        let of_siblings = std::mem::take(&mut self.collation);
        let bound = bind(self);
        (bound, std::mem::replace(&mut self.collation, of_siblings))
    }

    /// True if `expr` is a column with the collation `C`.
    pub(in crate::bind) fn is_c_column(&self, expr: &Expr) -> bool {
        expr.is_column_where(&mut |depth, place| {
            let scope = self.scopes.iter().rev().nth(depth);
            let mut tables = scope.into_iter().flat_map(|scope| &scope.tables);
            tables.any(|table| table.c_columns.iter().any(|at| table.offset + at == place))
        })
    }

    /// The mode for the node being bound, whose first operand has this type.
    pub(in crate::bind) fn letter_mode(&self, of: DataType) -> Mode {
        if self.collation.is_c() {
            Mode::Ascii
        } else if of == DataType::Citext {
            Mode::Citext
        } else if self.catalog.knows_unicode() {
            Mode::Unicode
        } else {
            Mode::Ascii
        }
    }

    pub(in crate::bind) fn marked(&mut self, pattern: Typed, mode: Mode) -> Result<Expr> {
        Ok(match self.assign(pattern, DataType::Text, None)? {
            pattern if mode == Mode::Ascii => pattern,
            Expr::Const(Value::Text(text)) => Expr::Const([mode.mark(), &text].concat().into()),
            pattern => Expr::call(
                resolve_function("||", &[DataType::Text; 2])?,
                vec![Expr::Const(mode.mark().into()), pattern],
            ),
        })
    }

    /// Marks the regular expression among a function's arguments, if there is one.
    pub(in crate::bind) fn mark_regex(
        &mut self,
        name: &str,
        declared: &[DataType],
        mut args: Vec<Typed>,
    ) -> Result<Vec<Typed>> {
        if let ([text, pattern, ..], [_, DataType::Text, ..]) = (&mut args[..], declared)
            && takes_regex(name)
        {
            let folds = folds_citext(name, pattern.data_type.is_string())
                && !declared.contains(&DataType::Int4);
            let of = if text.data_type == DataType::Unknown {
                pattern.data_type
            } else {
                text.data_type
            };
            let mut mode = self.letter_mode(if folds { of } else { DataType::Text });
            if folds && of == DataType::Citext && mode != Mode::Citext {
                if !self.authority.is_stored {
                    return Err(Error::unsupported(
                        "a regular expression on citext with collation C",
                    )
                    .hint("cast it to text, and use ~* or the flag i"));
                }
                mode = Mode::Citext;
            }
            *pattern = Typed::new(self.marked(pattern.clone(), mode)?, DataType::Text);
            note_rematched(name, declared, &args);
        } else if name == "similar_to_escape" {
            Flag::REMATCHED.note();
        }
        Ok(args)
    }
}

fn note_rematched(name: &str, declared: &[DataType], args: &[Typed]) {
    let mut texts = Vec::new();
    for (arg, of) in args.iter().zip(declared).skip(1) {
        match (&arg.expr, of) {
            (Expr::Const(value), DataType::Text) => texts.push(value.as_str()),
            (_, DataType::Text) => texts.push(None),
            _ => {}
        }
    }
    if released::may_differ(name, &texts) {
        Flag::REMATCHED.note();
    }
}
