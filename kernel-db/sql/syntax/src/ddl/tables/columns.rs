//! Column definitions and constraints.

use sqlparser::dialect::{Dialect, Precedence};
use sqlparser::tokenizer::Token;

use super::{
    ColumnSpec, ConstraintKind, ConstraintSpec, CreateIndex, ForeignKeySpec, KeySpec, Read, Reader,
    SequenceOptions, ValueSource, invalid, unsupported,
};
use crate::ddl::options::{Deferral, Identity, ReferentialAction};
use crate::parser::DIALECT;
use kernel_base::error::Error;

impl Reader<'_, '_> {
    pub(super) fn column(&mut self) -> Read<ColumnSpec> {
        let mut column = ColumnSpec {
            name: self.identifier()?,
            data_type: self.parser.parse_data_type()?,
            has_c_collation: false,
            not_null: None,
            value: None,
            constraints: Vec::new(),
        };
        self.refuse("a column with", &["compression"])?;
        loop {
            let name = self.constraint_name()?;
            if let Some(not_null) = self.any(&[("not null", true), ("null", false)]) {
                if column.not_null.replace(not_null) == Some(!not_null) {
                    return conflict("conflicting NULL/NOT NULL declarations", &column);
                }
            } else if let Some(value) = self.value_source()? {
                if column.value.replace(value).is_some() {
                    return conflict("multiple default values specified", &column);
                }
            } else if let Some(kind) = self.constraint_kind(Some(&column.name))? {
                column.constraints.push(self.attributes(name, kind, false)?);
            } else if name.is_some() {
                return self.unexpected("a constraint");
            } else if let Some(is_c) = self.collation()? {
                column.has_c_collation = is_c;
            } else {
                return Ok(column);
            }
        }
    }

    fn value_source(&mut self) -> Read<Option<ValueSource>> {
        if self.take("default") {
            // The expression ends before NOT NULL.
            let expr = self
                .parser
                .parse_subexpr(DIALECT.prec_value(Precedence::Is))?;
            return Ok(Some(ValueSource::Default(expr)));
        }
        if !self.take("generated") {
            return Ok(None);
        }
        let identity = self.identity_kind()?;
        self.expect("as")?;
        if identity == Identity::Always && self.sees_token(&Token::LParen) {
            let expr = self.enclosed(Self::expr)?;
            self.expect("stored")?;
            return Ok(Some(ValueSource::Generated(expr)));
        }
        Ok(Some(ValueSource::Identity(identity, self.identity()?)))
    }

    pub(super) fn identity_kind(&mut self) -> Read<Identity> {
        self.choose(&[
            ("always", Identity::Always),
            ("by default", Identity::ByDefault),
        ])
    }

    /// `IDENTITY [(options)]`.
    pub(super) fn identity(&mut self) -> Read<SequenceOptions> {
        self.expect("identity")?;
        match self.sees_token(&Token::LParen) {
            true => self.enclosed(Self::sequence_options),
            false => Ok(SequenceOptions::default()),
        }
    }

    pub(super) fn sees_constraint(&self) -> bool {
        let starts = [
            "constraint",
            "check",
            "unique",
            "primary key",
            "foreign key",
        ];
        let opens = self.parser.peek_nth_token_ref(1).token == Token::LParen;
        starts.iter().any(|words| self.sees(words))
            || self.sees("exclude using")
            || self.sees("exclude") && opens
    }

    fn constraint_name(&mut self) -> Read<Option<String>> {
        self.take("constraint")
            .then(|| self.identifier())
            .transpose()
    }

    pub(super) fn table_constraint(&mut self) -> Read<ConstraintSpec> {
        let name = self.constraint_name()?;
        if self.take("exclude") {
            let kind = ConstraintKind::Exclusion(Box::new(self.exclusion()?));
            return self.attributes(name, kind, true);
        }
        match self.constraint_kind(None)? {
            Some(kind) => self.attributes(name, kind, true),
            None => self.unexpected("a constraint"),
        }
    }

    fn exclusion(&mut self) -> Read<CreateIndex> {
        let mut index = CreateIndex::default();
        if self.take("using") {
            index.method = self.index_method()?;
        }
        let element = |reader: &mut Self| {
            let key = reader.index_key()?;
            reader.expect("with")?;
            if !reader.parser.consume_token(&Token::Eq) {
                return unsupported("an exclusion constraint with another operator than =");
            }
            Ok(key)
        };
        index.keys = self.enclosed(|reader| reader.list(element))?;
        if self.take("include") {
            index.include = self.identifiers()?;
        }
        index.options = self.optional_storage_options()?;
        if self.take("using index tablespace") {
            self.tablespace()?;
        }
        if self.take("where") {
            index.predicate = Some(Box::new(self.enclosed(Self::expr)?));
        }
        Ok(index)
    }

    /// A constraint of `column`, or one that lists its columns.
    fn constraint_kind(&mut self, column: Option<&str>) -> Read<Option<ConstraintKind>> {
        if self.take("check") {
            let expr = self.enclosed(Self::expr)?;
            self.take("no inherit");
            return Ok(Some(ConstraintKind::Check(Box::new(expr))));
        }
        if let Some(primary) = self.any(&[("primary key", true), ("unique", false)]) {
            return Ok(Some(ConstraintKind::Key(self.key(primary, column)?)));
        }
        let columns = match column {
            Some(column) if self.sees("references") => vec![column.to_string()],
            None if self.take("foreign key") => self.identifiers()?,
            _ => return Ok(None),
        };
        Ok(Some(ConstraintKind::ForeignKey(self.references(columns)?)))
    }

    fn key(&mut self, primary: bool, column: Option<&str>) -> Read<KeySpec> {
        let mut key = KeySpec {
            primary,
            nulls_not_distinct: !primary && self.nulls_not_distinct(),
            ..KeySpec::default()
        };
        if let Some(column) = column {
            key.columns.push(column.to_string());
        } else if self.take("using index") {
            key.using_index = Some(self.identifier()?);
            return Ok(key);
        } else {
            key.columns = self.identifiers()?;
            if self.take("include") {
                key.include = self.identifiers()?;
            }
        }
        key.options = self.optional_storage_options()?;
        if self.take("using index tablespace") {
            self.tablespace()?;
        }
        Ok(key)
    }

    fn references(&mut self, columns: Vec<String>) -> Read<ForeignKeySpec> {
        self.expect("references")?;
        let mut key = ForeignKeySpec {
            columns,
            parent: self.name()?,
            parent_columns: self.optional_identifiers()?,
            ..ForeignKeySpec::default()
        };
        self.refuse("REFERENCES", &["match partial"])?;
        key.match_full = self.any(&[("match full", true), ("match simple", false)]) == Some(true);
        let (mut has_delete, mut has_update) = (false, false);
        loop {
            if !has_delete && self.take("on delete") {
                has_delete = true;
                (key.on_delete, key.delete_sets) = self.referential_action()?;
            } else if !has_update && self.take("on update") {
                has_update = true;
                let (action, listed) = self.referential_action()?;
                if !listed.is_empty() {
                    return unsupported("a column list in an ON UPDATE action");
                }
                key.on_update = action;
            } else {
                return Ok(key);
            }
        }
    }

    fn referential_action(&mut self) -> Read<(ReferentialAction, Vec<String>)> {
        let sets = self.sees("set");
        let action = self.choose(&[
            ("no action", ReferentialAction::NoAction),
            ("restrict", ReferentialAction::Restrict),
            ("cascade", ReferentialAction::Cascade),
            ("set null", ReferentialAction::SetNull),
            ("set default", ReferentialAction::SetDefault),
        ])?;
        let listed = sets.then(|| self.optional_identifiers()).transpose()?;
        Ok((action, listed.unwrap_or_default()))
    }

    /// DEFERRABLE and INITIALLY in any order, and NOT VALID if `may_skip_rows`.
    pub(super) fn deferral(&mut self, may_skip_rows: bool) -> Read<(Deferral, bool)> {
        let (mut deferrable, mut deferred, mut not_valid) = (None, false, false);
        let timings = [("initially deferred", true), ("initially immediate", false)];
        loop {
            if let Some(value) = self.any(&[("deferrable", true), ("not deferrable", false)]) {
                deferrable = Some(value);
            } else if let Some(value) = self.any(&timings) {
                deferred = value;
            } else if may_skip_rows && self.take("not valid") {
                not_valid = true;
            } else {
                break;
            }
        }
        let deferral = match (deferrable, deferred) {
            (Some(false), true) => {
                return invalid("constraint declared INITIALLY DEFERRED must be DEFERRABLE");
            }
            (_, true) => Deferral::InitiallyDeferred,
            (Some(true), false) => Deferral::InitiallyImmediate,
            (_, false) => Deferral::NotDeferrable,
        };
        Ok((deferral, not_valid))
    }

    fn attributes(
        &mut self,
        name: Option<String>,
        kind: ConstraintKind,
        of_table: bool,
    ) -> Read<ConstraintSpec> {
        let (deferral, not_valid) = self.deferral(of_table)?;
        let deferrable = deferral != Deferral::NotDeferrable;
        let refusal = match &kind {
            ConstraintKind::Check(_) if deferrable && !of_table => {
                return invalid("misplaced DEFERRABLE clause");
            }
            ConstraintKind::Check(_) if deferrable => {
                "CHECK constraints cannot be marked DEFERRABLE"
            }
            ConstraintKind::Key(key) if deferrable && key.primary => {
                return unsupported("a deferrable primary key");
            }
            ConstraintKind::Key(_) | ConstraintKind::Exclusion(_) if not_valid => {
                "key constraints cannot be marked NOT VALID"
            }
            _ => {
                return Ok(ConstraintSpec {
                    name,
                    kind,
                    deferral,
                    not_valid,
                });
            }
        };
        Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, refusal).into())
    }
}

fn conflict<T>(what: &str, column: &ColumnSpec) -> Read<T> {
    invalid(format!("{what} for column \"{}\"", column.name))
}
