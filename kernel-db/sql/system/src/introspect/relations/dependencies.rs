//! What refers to objects of any kind: `pg_depend` and `pg_description`.

use std::sync::Arc;

use super::super::model::{
    Class, Constraint, ConstraintKind, condition, constraints, lists_kernel_schema, namespace,
    schema_comment, schema_names, sequence_owner,
};
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row};
use super::super::search::Selection;
use super::super::{definitions, deparse};
use kernel_sql_engine::catalog::{
    Catalog, Index, KERNEL_SCHEMA, Meta, Object, Relation, Table, system,
};
use kernel_sql_types::DataType;

/// The catalogue table that lists an object, the object's oid, and a column number or 0.
type Address = (u32, u32, u16);

// The values of `pg_depend.deptype`.
const NORMAL: &str = "n";
const AUTOMATIC: &str = "a";
const INTERNAL: &str = "i";
const EXTENSION: &str = "e";

/// The address of a schema's member.
fn address(object: &Object) -> Option<Address> {
    let (class, oid) = match object {
        Object::Database(_) | Object::Schema(_) => return None,
        _ if object.is_type() => (oid::PG_TYPE, object.data_type()?.oid()),
        Object::Extension(own) => (oid::PG_EXTENSION, oid::object(&own.meta)),
        Object::Function(def) => (oid::PG_PROC, oid::object(&def.meta)),
        relation => (oid::PG_CLASS, oid::object(relation.meta())),
    };
    Some((class, oid, 0))
}

fn column(table: &Table, number: u16) -> Address {
    (oid::PG_CLASS, oid::table(table), number)
}

fn members<'a>(selection: &Selection<'a>) -> impl Iterator<Item = (&'a Object, Address)> {
    selection
        .members()
        .filter_map(|object| Some((object, address(object)?)))
}

struct Graph<'a, 'r> {
    rows: &'a mut Rows<'r>,
    catalog: &'a Catalog,
}

pub(super) fn dependencies(rows: &mut Rows<'_>, catalog: &Catalog) {
    let selection = rows.selection();
    let mut graph = Graph { rows, catalog };
    for (object, from) in members(selection) {
        let schema = namespace(catalog, object.meta());
        graph.add(from, (oid::PG_NAMESPACE, schema, 0), NORMAL);
        match object {
            Object::Table(table) => graph.table(table),
            Object::View(view) => {
                let rule = graph.part(oid::PG_REWRITE, &view.meta, Part::Rule);
                graph.add(rule, from, INTERNAL);
                let mut read = view.meta.depends.clone();
                read.retain(|oid| !view.has_trigger_function(*oid));
                graph.uses(rule, &read);
                graph.triggers(&view.as_table(catalog));
            }
            Object::Sequence(sequence) => {
                if let Some((table, number)) = sequence_owner(catalog, sequence) {
                    let position = table.position_of(number);
                    let identity = position.and_then(|at| table.columns[at].identity);
                    let kind = identity.map_or(AUTOMATIC, |_| INTERNAL);
                    graph.add(from, column(table, number), kind);
                }
            }
            Object::Function(def) => {
                if let Some(table) = definitions::returned_table(catalog, def) {
                    graph.add(from, column(table, 0), NORMAL);
                }
                let types = def.args.iter().map(|arg| arg.declared_type());
                if def.options.aggregate.is_some() {
                    graph.uses(from, &def.meta.depends);
                }
                for data_type in types.chain([def.returns.declared_type()]) {
                    graph.uses_type(from, data_type);
                }
            }
            _ => {}
        }
        graph.defined_type(object, from);
    }
    if let Some(extension) = catalog.type_extension(DataType::Citext) {
        let [own, array] =
            [DataType::Citext, DataType::Citext.array_of()].map(|of| (oid::PG_TYPE, of.oid(), 0));

        graph.add(array, own, INTERNAL);
        graph.add(
            own,
            (oid::PG_EXTENSION, oid::object(&extension.meta), 0),
            EXTENSION,
        );
    }
    if let Some((class, extension)) = super::super::gin_classes::extension_member(catalog) {
        let extension = (oid::PG_EXTENSION, extension, 0);
        graph.add((oid::PG_OPCLASS, class, 0), extension, EXTENSION);
    }
    if lists_kernel_schema(catalog) {
        graph.kernel_extension();
    }
}

impl Graph<'_, '_> {
    fn add(&mut self, from: Address, to: Address, kind: &str) {
        row!(self.rows;
            classid = from.0,
            objid = from.1,
            objsubid = from.2,
            refclassid = to.0,
            refobjid = to.1,
            refobjsubid = to.2,
            deptype = kind,
        );
    }

    fn part(&self, class: u32, owner: &Meta, part: Part) -> Address {
        (class, oid::part(self.catalog, owner, part), 0)
    }

    fn uses(&mut self, from: Address, ids: &[u32]) {
        for &id in ids {
            if let Some(to) = self.catalog.object(id).and_then(address) {
                self.add(from, to, NORMAL);
            }
        }
    }

    fn uses_type(&mut self, from: Address, data_type: DataType) {
        if self.catalog.type_dependency(data_type).is_some() {
            self.add(from, (oid::PG_TYPE, data_type.oid(), 0), NORMAL);
        }
    }

    /// The type that an object is or has, its array type, and the relation of a composite type.
    fn defined_type(&mut self, object: &Object, from: Address) {
        let Some(data_type) = object.data_type() else {
            return;
        };
        let own = (oid::PG_TYPE, data_type.oid(), 0);
        self.add((oid::PG_TYPE, data_type.array_of().oid(), 0), own, INTERNAL);
        if object.is_type() {
            self.uses(own, &object.meta().depends);
        } else {
            self.add(own, from, INTERNAL);
        }
        if let Object::Composite(def) = object {
            self.add((oid::PG_CLASS, oid::object(&def.meta), 0), own, INTERNAL);
        }
    }

    fn uses_expression(&mut self, from: Address, text: &str) {
        self.uses(from, &deparse::objects_in(self.catalog, text));
    }

    fn table(&mut self, table: &Arc<Table>) {
        for (number, def) in Class::of(self.catalog, Relation::Table(table)).columns() {
            self.uses_type(column(table, number), def.declared_type());
            if let Some(text) = def.declared_default() {
                let default = self.part(oid::PG_ATTRDEF, &table.meta, Part::Default(number));
                let kind = def.generated.as_ref().map_or(AUTOMATIC, |_| INTERNAL);
                self.add(default, column(table, number), kind);
                self.uses_expression(default, text);
            }
        }
        for index in table.indexes.iter().filter(|index| !index.is_constraint) {
            self.index(table, index);
        }
        constraints(table).for_each(|constraint| self.constraint(constraint));
        self.triggers(table);
        if let Some(own) = &table.materialized {
            let rule = self.part(oid::PG_REWRITE, &table.meta, Part::Rule);
            self.add(rule, column(table, 0), INTERNAL);
            self.uses(rule, &own.depends);
        }
    }

    fn triggers(&mut self, table: &Table) {
        for trigger in &table.triggers {
            let from = self.part(oid::PG_TRIGGER, &table.meta, Part::trigger(&trigger.name));
            self.add(from, column(table, 0), AUTOMATIC);
            self.uses(from, &[trigger.function]);
        }
    }

    fn index(&mut self, table: &Table, index: &Index) {
        let from = self.part(oid::PG_CLASS, &table.meta, Part::Index(index.id));
        for key in &index.columns {
            let number = key.position().map_or(0, |at| table.number_of(at));
            self.add(from, column(table, number), AUTOMATIC);
        }
        let expressions = index.columns.iter().flat_map(|key| &key.expression);
        for text in expressions.chain(&index.predicate) {
            self.uses_expression(from, text);
        }
    }

    fn constraint(&mut self, constraint: Constraint<'_>) {
        let table = constraint.table;
        let from = self.part(oid::PG_CONSTRAINT, &table.meta, constraint.part());
        for number in constraint.columns() {
            self.add(from, column(table, number), AUTOMATIC);
        }
        match constraint.kind {
            ConstraintKind::Key(index) => {
                let part = Part::Index(index.map_or(0, |index| index.id));
                self.add(self.part(oid::PG_CLASS, &table.meta, part), from, INTERNAL);
            }
            ConstraintKind::Check(check) => self.uses_expression(from, &condition(table, check)),
            ConstraintKind::Foreign(key) => {
                let Some(parent) = self.catalog.table_by_oid(key.parent) else {
                    return;
                };
                for &number in &key.parent_columns {
                    self.add(from, column(parent, number), NORMAL);
                }
                let index = self.part(oid::PG_CLASS, &parent.meta, Part::Index(key.parent_index));
                self.add(from, index, NORMAL);
            }
        }
    }

    /// The kernel's relations are members of a built-in extension, so pg_dump leaves them out.
    /// Their schema is a member too, until users create it.
    fn kernel_extension(&mut self) {
        let extension = (oid::PG_EXTENSION, oid::KERNEL_EXTENSION, 0);
        let selection = self.rows.selection();
        let tables = system::all().filter(|table| selection.has_oid(table.id));
        for table in tables.filter(|table| table.schema == KERNEL_SCHEMA) {
            self.add(column(table, 0), extension, EXTENSION);
        }
        if self.catalog.schema(KERNEL_SCHEMA).is_none() {
            let schema = oid::schema(self.catalog, KERNEL_SCHEMA).unwrap_or(0);
            self.add((oid::PG_NAMESPACE, schema, 0), extension, EXTENSION);
        }
    }
}

pub(super) fn comments(rows: &mut Rows<'_>, catalog: &Catalog) {
    let selection = rows.selection();
    let mut add = |(class, oid, column): Address, comment: Option<&str>| {
        if let Some(text) = comment {
            row!(rows; objoid = oid, classoid = class, objsubid = column, description = text);
        }
    };
    let has_schemas = selection.has_schema();
    for name in schema_names(catalog).take_while(|_| has_schemas) {
        let oid = oid::schema(catalog, name).unwrap_or(0);
        add((oid::PG_NAMESPACE, oid, 0), schema_comment(catalog, name));
    }
    for own in super::extensions::installed(catalog) {
        add((oid::PG_EXTENSION, own.oid, 0), own.comment);
    }
    for (object, address) in
        members(selection).filter(|(_, at)| !matches!(at.0, oid::PG_CLASS | oid::PG_EXTENSION))
    {
        add(address, object.meta().comment.as_deref());
    }
    for class in selection.classes() {
        add((oid::PG_CLASS, class.oid, 0), class.comment(0));
        for (number, def) in class.columns() {
            add(
                (oid::PG_CLASS, class.oid, number),
                class.column_comment(def),
            );
        }
    }
    for constraint in selection
        .constraints()
        .filter(|own| own.comment().is_some())
    {
        let oid = constraint.oid(catalog);
        add((oid::PG_CONSTRAINT, oid, 0), constraint.comment());
    }
    for (oid, _, trigger) in super::triggers::selected(selection) {
        add((oid::PG_TRIGGER, oid, 0), trigger.comment.as_deref());
    }
}
