//! CREATE, ALTER, DROP and COMMENT ON EXTENSION.

use sqlparser::parser::Parser;

use super::tokens::{Parsed, eat, expect, is_at_end, name, sees, string, value};
use super::{Ddl, Parse, refused};
use kernel_base::error::Error;

#[derive(Debug)]
pub enum Statement {
    Create(Create),
    Drop {
        names: Vec<String>,
        if_exists: bool,
        cascade: bool,
    },
    Alter(String, Action),
}

#[derive(Debug)]
pub struct Create {
    pub name: String,
    pub if_not_exists: bool,
    pub schema: Option<String>,
    pub version: Option<String>,
}

#[derive(Debug)]
pub enum Action {
    /// None: to the newest version.
    Update(Option<String>),
    SetSchema(String),
    Comment(Option<String>),
}

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let statement = if eat(p, "create extension") {
        let create = create(p)?;
        if !is_at_end(p) {
            return Ok(Some(refused(
                p,
                Error::syntax("conflicting or redundant options"),
            )));
        }
        Statement::Create(create)
    } else if eat(p, "drop extension") {
        Statement::Drop {
            if_exists: eat(p, "if exists"),
            names: p.parse_comma_separated(name)?,
            cascade: !eat(p, "restrict") && eat(p, "cascade"),
        }
    } else if eat(p, "comment on extension") {
        let extension = name(p)?;
        expect(p, "is")?;
        let text = (!eat(p, "null")).then(|| string(p)).transpose()?;
        Statement::Alter(
            extension,
            Action::Comment(text.filter(|text| !text.is_empty())),
        )
    } else if eat(p, "alter extension") {
        let extension = name(p)?;
        let action = if eat(p, "add") || eat(p, "drop") {
            return Ok(Some(refused(
                p,
                Error::unsupported("changing the members of an extension"),
            )));
        } else if eat(p, "update") {
            Action::Update(eat(p, "to").then(|| value(p)).transpose()?)
        } else {
            expect(p, "set schema")?;
            Action::SetSchema(name(p)?)
        };
        Statement::Alter(extension, action)
    } else {
        return Ok(None);
    };
    Ok(Some(Ddl::Extension(statement)))
}

fn create(p: &mut Parser<'_>) -> Parsed<Create> {
    let mut create = Create {
        if_not_exists: eat(p, "if not exists"),
        name: name(p)?,
        schema: None,
        version: None,
    };
    eat(p, "with");
    while !is_at_end(p) {
        if create.schema.is_none() && eat(p, "schema") {
            create.schema = Some(name(p)?);
        } else if create.version.is_none() && eat(p, "version") {
            create.version = Some(value(p)?);
        } else if sees(p, "schema") || sees(p, "version") {
            break;
        } else {
            // No built-in extension requires another.
            expect(p, "cascade")?;
        }
    }
    Ok(create)
}
