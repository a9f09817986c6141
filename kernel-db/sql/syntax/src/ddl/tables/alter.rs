//! ALTER TABLE, ALTER INDEX and ALTER SEQUENCE.

use sqlparser::tokenizer::Token;

use super::{
    Action, Alter, Alteration, ColumnAction, Read, Reader, RelationKind, Removal, SequenceOptions,
    Statement,
};

/// Actions of PostgreSQL's ALTER TABLE that are refused.
const MISSING: &[&str] = &[
    "all",
    "attach",
    "cluster",
    "depends",
    "detach",
    "disable",
    "enable",
    "inherit",
    "no",
    "not of",
    "of",
    "replica",
    "set access",
];

impl Reader<'_, '_> {
    pub(super) fn alter(&mut self) -> Read<Option<Statement>> {
        let Some(kind) = self.relation_kind() else {
            return Ok(None);
        };
        Ok(Some(Statement::Alter(Alter {
            kind,
            if_exists: self.take("if exists"),
            name: self.table_name()?,
            change: self.alteration(kind)?,
        })))
    }

    fn alteration(&mut self, kind: RelationKind) -> Read<Alteration> {
        if self.take("rename to") {
            return Ok(Alteration::Rename(self.identifier()?));
        }
        if kind != RelationKind::Index && self.take("set schema") {
            return Ok(Alteration::SetSchema(self.identifier()?));
        }
        if kind == RelationKind::Table && self.take("rename") {
            let constraint = self.any(&[("constraint", true), ("column", false)]);
            let old = self.identifier()?;
            self.expect("to")?;
            return Ok(match constraint {
                Some(true) => Alteration::RenameConstraint(old, self.identifier()?),
                _ => Alteration::RenameColumn(old, self.identifier()?),
            });
        }
        let mut options = SequenceOptions::default();
        if kind == RelationKind::Sequence && self.sequence_option(&mut options)? {
            while self.sequence_option(&mut options)? {}
            return Ok(Alteration::Sequence(Box::new(options)));
        }
        Ok(Alteration::Actions(self.list(Self::action)?))
    }

    fn action(&mut self) -> Read<Action> {
        if self.take("add") {
            if self.sees_constraint() {
                return Ok(Action::AddConstraint(Box::new(self.table_constraint()?)));
            }
            self.take("column");
            let if_not_exists = self.take("if not exists");
            let column = Box::new(self.column()?);
            Ok(Action::AddColumn {
                column,
                if_not_exists,
            })
        } else if self.take("drop constraint") {
            self.removal().map(Action::DropConstraint)
        } else if self.take("drop column") || self.take("drop") {
            self.removal().map(Action::DropColumn)
        } else if self.take("alter constraint") {
            Ok(Action::AlterConstraint(
                self.identifier()?,
                self.deferral(false)?.0,
            ))
        } else if self.take("alter column") || self.take("alter") {
            Ok(Action::AlterColumn(
                self.identifier()?,
                Box::new(self.column_action()?),
            ))
        } else if self.take("validate constraint") {
            self.identifier().map(Action::ValidateConstraint)
        } else {
            self.setting()
        }
    }

    fn setting(&mut self) -> Read<Action> {
        let defaults = [
            "set without cluster",
            "set without oids",
            "replica identity default",
        ];
        if defaults.iter().any(|words| self.take(words)) {
            return Ok(Action::Nothing);
        }
        if let Some(on) = self.any(&[
            ("enable row level security", true),
            ("disable row level security", false),
        ]) {
            return Ok(Action::EnableRowSecurity(on));
        }
        if let Some(on) = self.any(&[
            ("force row level security", true),
            ("no force row level security", false),
        ]) {
            return Ok(Action::ForceRowSecurity(on));
        }
        if let Some(action) = self.switch_triggers()? {
            return Ok(action);
        }
        self.refuse("ALTER TABLE", MISSING)?;
        if self.take("owner to") {
            self.identifier().map(|_| Action::Owner)
        } else if self.take("set tablespace") {
            self.tablespace().map(|()| Action::Nothing)
        } else if let Some(unlogged) = self.any(&[("set unlogged", true), ("set logged", false)]) {
            Ok(Action::SetUnlogged(unlogged))
        } else if self.take("set") {
            self.storage_options().map(Action::SetOptions)
        } else if self.take("reset") {
            self.storage_options().map(Action::ResetOptions)
        } else {
            self.unexpected("an action")
        }
    }

    fn removal(&mut self) -> Read<Removal> {
        Ok(Removal {
            if_exists: self.take("if exists"),
            name: self.identifier()?,
            cascade: self.cascade(),
        })
    }

    fn column_action(&mut self) -> Read<ColumnAction> {
        self.refuse("ALTER COLUMN", &["set compression", "reset", "options"])?;
        Ok(if self.take("type") || self.take("set data type") {
            let data_type = self.parser.parse_data_type()?;
            let has_c_collation = self.collation()? == Some(true);
            let using = self.take("using").then(|| self.expr()).transpose()?;
            ColumnAction::SetType {
                data_type,
                has_c_collation,
                using,
            }
        } else if self.take("set default") {
            ColumnAction::SetDefault(self.expr()?)
        } else if self.take("drop default") {
            ColumnAction::DropDefault
        } else if self.take("set not null") {
            ColumnAction::SetNotNull
        } else if self.take("drop not null") {
            ColumnAction::DropNotNull
        } else if self.take("add generated") {
            let identity = self.identity_kind()?;
            self.expect("as")?;
            ColumnAction::AddIdentity(identity, self.identity()?)
        } else if self.take("drop identity") {
            let if_exists = self.take("if exists");
            ColumnAction::DropIdentity { if_exists }
        } else if self.take("drop expression") {
            let if_exists = self.take("if exists");
            ColumnAction::DropExpression { if_exists }
        } else if self.take("set statistics") {
            self.integer().map(|_| ColumnAction::Nothing)?
        } else if self.take("set storage") {
            self.choose(&[
                ("plain", ()),
                ("external", ()),
                ("extended", ()),
                ("main", ()),
            ])?;
            ColumnAction::Nothing
        } else if self.parser.peek_nth_token_ref(1).token == Token::LParen && self.take("set") {
            self.storage_options().map(|_| ColumnAction::Nothing)?
        } else {
            self.identity_changes()?
        })
    }

    /// `SET GENERATED ...`, `SET sequence_option` and `RESTART`, one or more.
    fn identity_changes(&mut self) -> Read<ColumnAction> {
        let (mut identity, mut options) = (None, SequenceOptions::default());
        loop {
            if self.take("set generated") {
                identity = Some(self.identity_kind()?);
            } else if !((self.sees("restart") || self.take("set"))
                && self.sequence_option(&mut options)?)
            {
                return self.unexpected("an action");
            }
            if !self.sees("set") && !self.sees("restart") {
                return Ok(ColumnAction::SetIdentity(identity, options));
            }
        }
    }
}
