//! Access control lists: which role holds which privileges on an object, and who granted them.

use std::borrow::Cow;
use std::ops::{BitAnd, BitOr, Sub};

use serde::{Deserialize, Serialize};

use super::role::{BOOTSTRAP_ROLE, DATABASE_OWNER_ROLE, PUBLIC_ROLE};
use super::{CompositeDef, DomainDef, Extension};
use super::{Database, EnumDef, FunctionDef, Meta, Object, PUBLIC, Schema, Sequence, Table, View};

/// A set of privileges. The bits are stored in the catalogue, and are PostgreSQL's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Privileges(u16);

/// The keyword and the letter of each privilege, in the order of the bits.
const NAMES: [(&str, char); 12] = [
    ("INSERT", 'a'),
    ("SELECT", 'r'),
    ("UPDATE", 'w'),
    ("DELETE", 'd'),
    ("TRUNCATE", 'D'),
    ("REFERENCES", 'x'),
    ("TRIGGER", 't'),
    ("EXECUTE", 'X'),
    ("USAGE", 'U'),
    ("CREATE", 'C'),
    ("TEMPORARY", 'T'),
    ("CONNECT", 'c'),
];

impl Privileges {
    pub const NONE: Self = Self(0);
    pub const INSERT: Self = Self(1);
    pub const SELECT: Self = Self(1 << 1);
    pub const UPDATE: Self = Self(1 << 2);
    pub const DELETE: Self = Self(1 << 3);
    pub const TRUNCATE: Self = Self(1 << 4);
    pub const REFERENCES: Self = Self(1 << 5);
    pub const TRIGGER: Self = Self(1 << 6);
    pub const EXECUTE: Self = Self(1 << 7);
    pub const USAGE: Self = Self(1 << 8);
    pub const CREATE: Self = Self(1 << 9);
    pub const TEMPORARY: Self = Self(1 << 10);
    pub const CONNECT: Self = Self(1 << 11);
    /// Those that can be granted on a column.
    pub const OF_COLUMNS: Self =
        Self(Self::INSERT.0 | Self::SELECT.0 | Self::UPDATE.0 | Self::REFERENCES.0);

    /// The privilege with this keyword, in any case.
    pub fn named(keyword: &str) -> Option<Self> {
        if keyword.eq_ignore_ascii_case("temp") {
            return Some(Self::TEMPORARY);
        }
        let is_named = |(name, _): &(&str, char)| name.eq_ignore_ascii_case(keyword);
        NAMES.iter().position(is_named).map(|bit| Self(1 << bit))
    }

    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub fn contains(self, other: Self) -> bool {
        self & other == other
    }

    pub fn intersects(self, other: Self) -> bool {
        !(self & other).is_empty()
    }

    /// Each privilege of the set, with its keyword and its letter.
    pub fn each(self) -> impl Iterator<Item = (Self, &'static str, char)> {
        let all = NAMES.into_iter().enumerate();
        all.map(|(bit, (name, letter))| (Self(1 << bit), name, letter))
            .filter(move |(one, ..)| self.contains(*one))
    }
}

impl BitOr for Privileges {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Privileges {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

/// The kinds of objects that differ in their privileges. A view has those of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AclKind {
    Database,
    Schema,
    Table,
    Sequence,
    Function,
    Type,
}

impl AclKind {
    pub fn all(self) -> Privileges {
        use Privileges as P;
        match self {
            Self::Database => P::CREATE | P::TEMPORARY | P::CONNECT,
            Self::Schema => P::USAGE | P::CREATE,
            Self::Table => {
                let rows = P::INSERT | P::SELECT | P::UPDATE | P::DELETE;
                rows | P::TRUNCATE | P::REFERENCES | P::TRIGGER
            }
            Self::Sequence => P::SELECT | P::UPDATE | P::USAGE,
            Self::Function => P::EXECUTE,
            Self::Type => P::USAGE,
        }
    }

    /// The list of an object on which nothing was granted or revoked.
    pub fn initial(self, owner: u32) -> Acl {
        let public = match self {
            Self::Database => Privileges::TEMPORARY | Privileges::CONNECT,
            Self::Function | Self::Type => self.all(),
            Self::Schema | Self::Table | Self::Sequence => Privileges::NONE,
        };
        let mut acl = Acl::default();
        acl.grant(Grant::new(PUBLIC_ROLE, owner, public));
        acl.grant(Grant::new(owner, owner, self.all()));
        acl
    }
}

/// What one role has granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub grantee: u32,
    pub grantor: u32,
    pub privileges: Privileges,
    /// The privileges that the grantee may pass on. They are among `privileges`.
    pub options: Privileges,
}

impl Grant {
    pub fn new(grantee: u32, grantor: u32, privileges: Privileges) -> Self {
        Self {
            grantee,
            grantor,
            privileges,
            options: Privileges::NONE,
        }
    }
}

/// It has at most one entry for each pair of grantee and grantor, and no empty entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl(Vec<Grant>);

impl Acl {
    pub fn entries(&self) -> &[Grant] {
        &self.0
    }

    fn entry(&mut self, like: &Grant) -> Option<&mut Grant> {
        let mut all = self.0.iter_mut();
        all.find(|own| (own.grantee, own.grantor) == (like.grantee, like.grantor))
    }

    pub fn grant(&mut self, new: Grant) {
        match self.entry(&new) {
            Some(own) => {
                own.privileges = own.privileges | new.privileges;
                own.options = own.options | new.options;
            }
            None if new.privileges.is_empty() => {}
            None => self.0.push(new),
        }
    }

    /// A privilege takes its grant option with it.
    pub fn revoke(&mut self, old: Grant) {
        if let Some(own) = self.entry(&old) {
            own.privileges = own.privileges - old.privileges;
            own.options = own.options - old.privileges - old.options;
        }
        self.0.retain(|own| !own.privileges.is_empty());
    }

    /// True if both have the same entries, in any order.
    pub fn grants_the_same(&self, other: &Self) -> bool {
        self.0.len() == other.0.len() && self.0.iter().all(|own| other.0.contains(own))
    }

    pub fn mentions(&self, role: u32) -> bool {
        let mut entries = self.0.iter();
        entries.any(|own| own.grantee == role || own.grantor == role)
    }

    /// The list after a change of the owner.
    pub fn with_owner(&self, old: u32, new: u32) -> Self {
        let replaced = |role| if role == old { new } else { role };
        let mut acl = Self::default();
        for own in &self.0 {
            acl.grant(Grant {
                grantee: replaced(own.grantee),
                grantor: replaced(own.grantor),
                ..*own
            });
        }
        acl
    }
}

/// An object, as far as privileges are concerned.
#[derive(Clone, Copy, Debug)]
pub struct Secured<'a> {
    pub meta: &'a Meta,
    pub name: &'a str,
    pub kind: AclKind,
    /// The kind as messages name it.
    pub noun: &'static str,
    /// The number of a column, if this stands for one column of a table or a view.
    pub column: Option<u16>,
}

impl<'a> Secured<'a> {
    /// Until its privileges change, the schema `public` belongs to the database's owner, and every
    /// role may use it.
    fn is_initial_public(self) -> bool {
        (self.kind, self.name, self.meta.owner) == (AclKind::Schema, PUBLIC, BOOTSTRAP_ROLE)
            && self.meta.acl.is_none()
    }

    pub fn owner(self) -> u32 {
        match self.is_initial_public() {
            true => DATABASE_OWNER_ROLE,
            false => self.meta.owner,
        }
    }

    /// The privileges that can be granted on it.
    pub fn all(self) -> Privileges {
        match self.column {
            Some(_) => Privileges::OF_COLUMNS,
            None => self.kind.all(),
        }
    }

    /// None if the object has the initial list of its kind. That of a column is empty.
    pub fn explicit_acl(self) -> Option<Cow<'a, Acl>> {
        if let Some(number) = self.column {
            return self.meta.column_acls.get(&number).map(Cow::Borrowed);
        }
        if !self.is_initial_public() {
            return self.meta.acl.as_ref().map(Cow::Borrowed);
        }
        let mut acl = self.kind.initial(self.owner());
        acl.grant(Grant::new(PUBLIC_ROLE, self.owner(), Privileges::USAGE));
        Some(Cow::Owned(acl))
    }

    pub fn acl(self) -> Cow<'a, Acl> {
        let initial = || match self.column {
            Some(_) => Cow::Owned(Acl::default()),
            None => Cow::Owned(self.kind.initial(self.owner())),
        };
        self.explicit_acl().unwrap_or_else(initial)
    }
}

macro_rules! secured {
    ($($variant:ident($def:ty) $kind:ident $noun:literal),* $(,)?) => {
        $(impl $def {
            pub fn secured(&self) -> Secured<'_> {
                Secured {
                    meta: &self.meta,
                    name: &self.name,
                    kind: AclKind::$kind,
                    noun: $noun,
                    column: None,
                }
            }
        })*

        impl Object {
            /// None for a role, which has neither an owner nor privileges on it.
            pub fn secured(&self) -> Option<Secured<'_>> {
                match self {
                    $(Self::$variant(def) => Some(def.secured()),)*
                    Self::Role(_) => None,
                }
            }
        }
    };
}

secured! {
    Database(Database) Database "database",
    Schema(Schema) Schema "schema",
    Table(Table) Table "table",
    View(View) Table "view",
    Sequence(Sequence) Sequence "sequence",
    Function(FunctionDef) Function "function",
    Enum(EnumDef) Type "type",
    Composite(CompositeDef) Type "type",
    Domain(DomainDef) Type "type",
    Extension(Extension) Function "extension",
}
