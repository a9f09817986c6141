//! Chooses how a call treats letters: by the database's locale, the collation and `citext`.

use crate::bind::{Binder, Typed};
use crate::functions::regex::letters::{folds_citext, takes_regex};
use crate::functions::resolve_function;
use crate::plan::Expr;
use crate::{Category, DataType, Value};
use kernel_base::error::Result;
use kernel_sql_types::letters::Mode;

impl Binder<'_> {
    /// Binds one node. Its operands' collation `C` passes on to it, if it is a string.
    pub(in crate::bind) fn with_collation(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<Typed>,
    ) -> Result<Typed> {
        let of_siblings = std::mem::take(&mut self.has_c_collation);
        let bound = bind(self);
        let of = bound.as_ref().map_or(DataType::Void, |own| own.data_type);
        let is_string = matches!(of.category(), Category::String | Category::Unknown);
        self.has_c_collation =
            of_siblings || of == DataType::Name || self.has_c_collation && is_string;
        bound
    }

    /// The mode for the node being bound, whose first operand has this type.
    pub(in crate::bind) fn letter_mode(&self, of: DataType) -> Mode {
        if of == DataType::Citext {
            Mode::Citext
        } else if !self.has_c_collation && self.catalog.knows_unicode() {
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
            let mode = self.letter_mode(if folds { of } else { DataType::Text });
            *pattern = Typed::new(self.marked(pattern.clone(), mode)?, DataType::Text);
        }
        Ok(args)
    }
}
