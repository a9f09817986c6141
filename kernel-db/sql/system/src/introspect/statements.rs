//! The SQL statements that lead from one definition of an object to another.
//!
//! They are for a reader. A table's change appears as `ALTER TABLE` statements, without the `USING`
//! clause that no definition keeps. Any other object appears whole, after its earlier definition.

use super::model::{constraints, labels, role_name, sequence_owner};
use super::relations::{roles, triggers};
use super::{definitions, deparse, reg};
use kernel_sql_engine::catalog::{
    Catalog, ColumnDef, Grant, Identity, Object, PUBLIC_ROLE, Policy, Sequence, Table, Trigger,
};
use kernel_sql_syntax::ddl::options::TriggerState;
use kernel_sql_types::quote::{qualified, quoted_identifier};
use kernel_sql_types::{codec, text};

/// Something that one statement adds to an object, and another removes.
#[derive(PartialEq)]
struct Part {
    add: String,
    remove: String,
}

/// One object, as its statements name it.
struct Subject<'a> {
    catalog: &'a Catalog,
    /// Such as `TABLE`.
    kind: String,
    name: String,
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

/// The statements, each with its semicolon. `catalog` gives other objects their names.
pub(crate) fn between(
    catalog: &Catalog,
    old: Option<&Object>,
    new: Option<&Object>,
) -> Vec<String> {
    let Some(new) = new else {
        let dropped = old.map(|old| Subject::of(catalog, old));
        return Vec::from_iter(dropped.map(|old| format!("DROP {} {};", old.kind, old.name)));
    };
    let subject = Subject::of(catalog, new);
    let mut statements = match old {
        Some(old) => subject.altered(old, new),
        None => vec![subject.definition(new)],
    };
    let before = old.map(|old| subject.parts(&with_names_of(old, new)));
    let before = before.unwrap_or_else(|| subject.initial_grants(new));
    let after = subject.parts(new);
    let removed = before.iter().filter(|part| !after.contains(part));
    let removed = Vec::from_iter(removed.map(|part| part.remove.clone()));
    statements.extend(removed);
    statements.extend(
        after
            .into_iter()
            .filter(|part| !before.contains(part))
            .map(|part| part.add),
    );
    if old.is_none_or(|old| old.meta().owner != new.meta().owner) && new.as_extension().is_none() {
        statements.push(subject.alter(format!("OWNER TO {}", subject.role(new.meta().owner))));
    }
    statements.into_iter().map(|text| text + ";").collect()
}

/// A rename of a table or a column is no change of the parts that mention it.
fn with_names_of(old: &Object, new: &Object) -> Object {
    let (Object::Table(old), Object::Table(new)) = (old, new) else {
        return old.clone();
    };
    let mut renamed = Table::clone(old);
    renamed.name.clone_from(&new.name);
    renamed.meta.parent = new.meta.parent;
    for (at, column) in renamed.columns.iter_mut().enumerate() {
        if let Some(now) = new.position_of(old.number_of(at)) {
            column.name.clone_from(&new.columns[now].name);
        }
    }
    renamed.into()
}

impl<'a> Subject<'a> {
    fn of(catalog: &'a Catalog, object: &Object) -> Self {
        let in_schema = || qualified(catalog.schema_name(object.meta()), object.name());
        let (kind, name) = match object {
            Object::Function(def) => {
                let kind = if def.options.is_procedure {
                    "procedure"
                } else {
                    "function"
                };
                (
                    kind,
                    format!(
                        "{}({})",
                        in_schema(),
                        definitions::arguments(catalog, def, false)
                    ),
                )
            }
            Object::Table(table) if table.materialized.is_some() => {
                ("materialized view", in_schema())
            }
            Object::Enum(_) | Object::Composite(_) => ("type", in_schema()),
            Object::Domain(_) => ("domain", in_schema()),
            Object::Table(_) | Object::View(_) | Object::Sequence(_) => {
                (object.kind(), in_schema())
            }
            _ => (object.kind(), quoted_identifier(object.name())),
        };
        let kind = kind.to_uppercase();
        Self {
            catalog,
            kind,
            name,
        }
    }

    fn alter(&self, action: impl std::fmt::Display) -> String {
        format!("ALTER {} {} {action}", self.kind, self.name)
    }

    fn role(&self, oid: u32) -> String {
        if oid == PUBLIC_ROLE {
            return "PUBLIC".into();
        }
        quoted_identifier(role_name(self.catalog, oid))
    }

    /// The statement that creates the object without its [`Part`]s.
    fn definition(&self, object: &Object) -> String {
        let Self {
            catalog,
            kind,
            name,
        } = self;
        let columns = || {
            list(
                object
                    .fields()
                    .into_iter()
                    .map(|(_, column)| self.column(column)),
            )
        };
        if let Some(view) = object.defining_view() {
            let query = deparse::view(catalog, &view, true);
            return format!("CREATE {kind} {name} AS\n{}", query.trim_end_matches(';'));
        }
        let rest = match object {
            Object::Function(def) => return definitions::function(catalog, def).trim_end().into(),
            Object::Table(_) => format!(" ({})", columns()),
            Object::Composite(_) => format!(" AS ({})", columns()),
            Object::Enum(def) => format!(" AS ENUM ({})", list(labels(def).map(literal))),
            Object::Domain(def) => {
                let checks = def.checks.iter().map(|check| {
                    let validity = if check.not_valid { " NOT VALID" } else { "" };
                    format!(
                        " CONSTRAINT {} CHECK ({}){validity}",
                        quoted_identifier(&check.name),
                        check.expr
                    )
                });
                format!(
                    " AS {}{}",
                    self.declaration(&def.value),
                    String::from_iter(checks)
                )
            }
            Object::Sequence(sequence) => self.sequence(sequence),
            Object::Extension(extension) => format!(" VERSION {}", literal(&extension.version)),
            _ => String::new(),
        };
        format!("CREATE {kind} {name}{rest}")
    }

    fn sequence(&self, sequence: &Sequence) -> String {
        let Sequence {
            start,
            increment,
            min,
            max,
            ..
        } = sequence;
        let mut text =
            format!(" START {start} INCREMENT {increment} MINVALUE {min} MAXVALUE {max}");
        text.extend(sequence.cache.map(|cache| format!(" CACHE {cache}")));
        text.extend(sequence.cycle.then_some(" CYCLE"));
        if let Some((table, number)) = sequence_owner(self.catalog, sequence) {
            let column = quoted_identifier(super::model::column_name(table, number));
            text += &format!(
                " OWNED BY {}.{column}",
                qualified(&table.schema, &table.name)
            );
        }
        text
    }

    fn column(&self, column: &ColumnDef) -> String {
        format!(
            "{} {}",
            quoted_identifier(&column.name),
            self.declaration(column)
        )
    }

    fn declaration(&self, column: &ColumnDef) -> String {
        let mut text = self.column_type(column);
        text.extend(value_of(column).map(|value| format!(" {value}")));
        text.extend(column.not_null.then_some(" NOT NULL"));
        text
    }

    fn column_type(&self, column: &ColumnDef) -> String {
        let collation = if column.has_c_collation {
            " COLLATE \"C\""
        } else {
            ""
        };
        reg::type_name_with(self.catalog, column.declared_type(), column.max_len) + collation
    }

    fn altered(&self, old: &Object, new: &Object) -> Vec<String> {
        let before = Self::of(self.catalog, old);
        let mut statements = Vec::new();
        let mut current = before.name.clone();
        if old.meta().parent != new.meta().parent {
            let schema = self.catalog.schema_name(new.meta());
            statements.push(before.alter(format!("SET SCHEMA {}", quoted_identifier(schema))));
            current = qualified(schema, old.name());
        }
        if old.name() != new.name() {
            let name = quoted_identifier(new.name());
            statements.push(format!("ALTER {} {current} RENAME TO {name}", self.kind));
        }
        if new
            .as_table()
            .is_some_and(|table| table.materialized.is_none())
        {
            statements.extend(self.altered_columns(old, new));
        } else if self.definition(old) != self.definition(new) {
            let earlier = self.definition(old).replace('\n', "\n-- ");
            statements.push(format!("-- was: {earlier}\n{}", self.definition(new)));
        }
        statements
    }

    fn altered_columns(&self, old: &Object, new: &Object) -> Vec<String> {
        let keeps_rows =
            old.as_table().map(|table| table.id) == new.as_table().map(|table| table.id);
        let (old, new) = (old.fields(), new.fields());
        let is_dropped = |(number, _): &&(u16, _)| new.iter().all(|(kept, _)| kept != number);
        let dropped = old.iter().filter(is_dropped);
        let mut actions = Vec::from_iter(
            dropped.map(|(_, column)| format!("DROP COLUMN {}", quoted_identifier(&column.name))),
        );
        for (number, column) in &new {
            let Some((_, was)) = old.iter().find(|(earlier, _)| earlier == number) else {
                actions.push(format!("ADD COLUMN {}", self.column(column)));
                actions.extend(value_in_old_rows(column).filter(|_| keeps_rows));
                continue;
            };
            let name = quoted_identifier(&column.name);
            if was.name != column.name {
                actions.push(format!(
                    "RENAME COLUMN {} TO {name}",
                    quoted_identifier(&was.name)
                ));
            }
            let mut changes = Vec::new();
            if self.column_type(was) != self.column_type(column) {
                changes.push(format!("TYPE {}", self.column_type(column)));
            }
            match value_of(column) {
                value if value == value_of(was) => {}
                Some(value) => changes.push(format!("SET {value}")),
                None if was.identity.is_some() => changes.push("DROP IDENTITY".into()),
                None if was.generated.is_some() => changes.push("DROP EXPRESSION".into()),
                None => changes.push("DROP DEFAULT".into()),
            }
            if was.not_null != column.not_null {
                let verb = if column.not_null { "SET" } else { "DROP" };
                changes.push(format!("{verb} NOT NULL"));
            }
            actions.extend(
                changes
                    .iter()
                    .map(|change| format!("ALTER COLUMN {name} {change}")),
            );
        }
        let statement = |action: String| {
            if action.starts_with("--") {
                action
            } else {
                self.alter(action)
            }
        };
        actions.into_iter().map(statement).collect()
    }

    fn parts(&self, object: &Object) -> Vec<Part> {
        let mut parts = Vec::new();
        parts.extend(comment(
            format!("{} {}", self.kind, self.name),
            object.meta().comment.as_deref(),
        ));
        match object {
            Object::Table(table) => self.add_table_parts(table, &mut parts),
            Object::View(view) => {
                self.add_triggers(&view.as_table(self.catalog), &view.triggers, &mut parts)
            }
            _ => {}
        }
        let acl = object.secured().map(|secured| secured.acl());
        parts.extend(self.grants(acl.iter().flat_map(|acl| acl.entries()), ""));
        for (number, column) in object.fields() {
            let name = quoted_identifier(&column.name);
            parts.extend(comment(
                format!("COLUMN {}.{name}", self.name),
                column.comment.as_deref(),
            ));
            let grants = object
                .meta()
                .column_acls
                .get(&number)
                .into_iter()
                .flat_map(|acl| acl.entries());
            parts.extend(self.grants(grants, &format!(" ({name})")));
        }
        parts
    }

    /// Those that a new object has by itself.
    fn initial_grants(&self, object: &Object) -> Vec<Part> {
        let acl = object
            .secured()
            .map(|secured| secured.kind.initial(object.meta().owner));
        self.grants(acl.iter().flat_map(|acl| acl.entries()), "")
    }

    /// A part for each privilege.
    fn grants<'g>(&self, grants: impl Iterator<Item = &'g Grant>, columns: &str) -> Vec<Part> {
        let kind = if self.kind.ends_with("VIEW") {
            "TABLE"
        } else {
            &self.kind
        };
        let mut parts = Vec::new();
        for grant in grants {
            let grantee = self.role(grant.grantee);
            for (privilege, keyword, _) in grant.privileges.each() {
                let on = format!("{keyword}{columns} ON {kind} {}", self.name);
                let option = if grant.options.intersects(privilege) {
                    " WITH GRANT OPTION"
                } else {
                    ""
                };
                parts.push(Part {
                    add: format!("GRANT {on} TO {grantee}{option}"),
                    remove: format!("REVOKE {on} FROM {grantee}"),
                });
            }
        }
        parts
    }

    fn add_table_parts(&self, table: &Table, parts: &mut Vec<Part>) {
        let on = &self.name;
        for constraint in constraints(table) {
            let name = quoted_identifier(constraint.name());
            let definition = definitions::constraint(self.catalog, constraint, true);
            parts.push(Part {
                add: self.alter(format!("ADD CONSTRAINT {name} {definition}")),
                remove: self.alter(format!("DROP CONSTRAINT {name}")),
            });
            parts.extend(comment(
                format!("CONSTRAINT {name} ON {on}"),
                constraint.comment(),
            ));
        }
        let index_name = |name| format!("INDEX {}", qualified(&table.schema, name));
        parts.extend(comment(
            index_name(&table.primary_key_name),
            table.primary_index_comment.as_deref(),
        ));
        for index in &table.indexes {
            parts.extend((!index.is_constraint).then(|| Part {
                add: definitions::index(self.catalog, table, Some(index), false),
                remove: format!("DROP {}", index_name(&index.name)),
            }));
            parts.extend(comment(index_name(&index.name), index.comment.as_deref()));
        }
        self.add_triggers(table, &table.triggers, parts);
        let security = &table.row_security;
        for (is_on, on, off) in [
            (security.is_enabled, "ENABLE", "DISABLE"),
            (security.is_forced, "FORCE", "NO FORCE"),
        ] {
            parts.extend(is_on.then(|| Part {
                add: self.alter(format!("{on} ROW LEVEL SECURITY")),
                remove: self.alter(format!("{off} ROW LEVEL SECURITY")),
            }));
        }
        parts.extend(
            security
                .policies
                .iter()
                .map(|policy| self.policy(table, policy)),
        );
    }

    fn add_triggers(&self, table: &Table, all: &[Trigger], parts: &mut Vec<Part>) {
        for trigger in all {
            let name = quoted_identifier(&trigger.name);
            let whole_name = format!("TRIGGER {name} ON {}", self.name);
            parts.push(Part {
                add: triggers::statement(self.catalog, table, trigger).unwrap_or_default(),
                remove: format!("DROP {whole_name}"),
            });
            let state = match trigger.state {
                TriggerState::Enabled => None,
                TriggerState::Always => Some("ENABLE ALWAYS"),
                TriggerState::Replica => Some("ENABLE REPLICA"),
                TriggerState::Disabled => Some("DISABLE"),
            };
            parts.extend(state.map(|state| Part {
                add: self.alter(format!("{state} TRIGGER {name}")),
                remove: self.alter(format!("ENABLE TRIGGER {name}")),
            }));
            parts.extend(comment(whole_name, trigger.comment.as_deref()));
        }
    }

    fn policy(&self, table: &Table, policy: &Policy) -> Part {
        let name = format!(
            "POLICY {} ON {}",
            quoted_identifier(&policy.name),
            self.name
        );
        let strength = if policy.is_permissive {
            ""
        } else {
            " AS RESTRICTIVE"
        };
        let command = format!("{:?}", policy.command).to_uppercase();
        let roles = list(policy.roles.iter().map(|oid| self.role(*oid)));
        let mut add = format!("CREATE {name}{strength} FOR {command} TO {roles}");
        for (clause, text) in [("USING", &policy.using), ("WITH CHECK", &policy.check)] {
            let condition = roles::condition(table, text.as_ref()).or_else(|| text.clone());
            add.extend(condition.map(|condition| format!(" {clause} ({condition})")));
        }
        let remove = format!("DROP {name}");
        Part { add, remove }
    }
}

/// The clause that gives a column its value, if a statement names none.
fn value_of(column: &ColumnDef) -> Option<String> {
    Some(match (column.identity, &column.generated) {
        (Some(Identity::Always), _) => "GENERATED ALWAYS AS IDENTITY".into(),
        (Some(Identity::ByDefault), _) => "GENERATED BY DEFAULT AS IDENTITY".into(),
        (None, Some(expression)) => format!("GENERATED ALWAYS AS ({expression}) STORED"),
        (None, None) => format!("DEFAULT {}", column.default.as_ref()?),
    })
}

/// A comment with the value that a new column has in the existing rows, unless its default says that.
fn value_in_old_rows(column: &ColumnDef) -> Option<String> {
    let decode = |row: &Vec<u8>| codec::row::decode(&row.clone().into(), &[column.data_type]).ok();
    let value = column
        .missing
        .as_ref()
        .and_then(|row| text::to_text(&decode(row)?.pop()?));
    let quoted = value.as_deref().map(literal);
    if column.default == value || column.default == quoted {
        return None;
    }
    let shown = quoted
        .unwrap_or_else(|| "NULL".into())
        .replace('\n', "\n-- ");
    Some(format!("-- existing rows get {shown}"))
}

fn comment(on: String, text: Option<&str>) -> Option<Part> {
    Some(Part {
        add: format!("COMMENT ON {on} IS {}", literal(text?)),
        remove: format!("COMMENT ON {on} IS NULL"),
    })
}
