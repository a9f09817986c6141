//! CREATE TABLE, CREATE INDEX and CREATE SEQUENCE.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::{
    CreateIndex, CreateSequence, CreateTable, Element, Including, IndexKey, Read, Reader,
    Statement, TableQuery, unsupported,
};
use crate::ddl::options::{IndexMethod, OnCommit};
use kernel_base::error::Error;

impl Reader<'_, '_> {
    pub(super) fn create(&mut self) -> Read<Option<Statement>> {
        let unique = self.take("unique");
        if self.take("index") {
            return Ok(Some(Statement::CreateIndex(self.create_index(unique)?)));
        }
        if unique {
            return self.unexpected("INDEX");
        }
        let _ = self.take("global") || self.take("local");
        let temporary = self.take("temporary") || self.take("temp");
        let unlogged = !temporary && self.take("unlogged");
        if self.take("sequence") {
            return Ok(Some(Statement::CreateSequence(CreateSequence {
                temporary,
                if_not_exists: self.take("if not exists"),
                name: self.name()?,
                options: self.sequence_options()?,
            })));
        }
        if !self.take("table") {
            return Ok(None);
        }
        let mut create = CreateTable {
            temporary,
            unlogged,
            if_not_exists: self.take("if not exists"),
            name: self.name()?,
            ..CreateTable::default()
        };
        self.table_body(&mut create)?;
        Ok(Some(Statement::CreateTable(create)))
    }

    fn table_body(&mut self, create: &mut CreateTable) -> Read<()> {
        self.refuse_partitions()?;
        // Only CREATE TABLE AS lists names without types.
        let after_name = &self.parser.peek_nth_token_ref(2).token;
        let has_query =
            !self.sees_token(&Token::LParen) || matches!(after_name, Token::Comma | Token::RParen);
        let mut columns = Vec::new();
        if self.parser.consume_tokens(&[Token::LParen, Token::RParen]) {
            return self.table_options(create);
        } else if has_query {
            columns = self.optional_identifiers()?;
        } else {
            create.elements = self.enclosed(|reader| reader.list(Self::element))?;
        }
        self.table_options(create)?;
        if !has_query {
            return Ok(());
        }
        self.expect("as")?;
        self.refuse("CREATE TABLE AS", &["execute"])?;
        let query = self.parser.parse_query()?;
        let with_data = self.any(&[("with data", true), ("with no data", false)]);
        create.query = Some(TableQuery {
            columns,
            query,
            with_data: with_data.unwrap_or(true),
        });
        Ok(())
    }

    fn refuse_partitions(&self) -> Read<()> {
        if self.sees("partition") {
            let error = Error::unsupported("PARTITION BY")
                .hint("the first column of the primary key is the partition key");
            return Err(error.into());
        }
        self.refuse("CREATE TABLE", &["of", "inherits"])
    }

    fn table_options(&mut self, create: &mut CreateTable) -> Read<()> {
        self.refuse_partitions()?;
        if self.take("using") && self.identifier()? != "heap" {
            return unsupported("a table access method other than heap");
        }
        self.take("without oids");
        create.options = self.optional_storage_options()?;
        if self.take("on commit") {
            create.on_commit = Some(self.choose(&[
                ("preserve rows", OnCommit::PreserveRows),
                ("delete rows", OnCommit::DeleteRows),
                ("drop", OnCommit::Drop),
            ])?);
        }
        if self.take("tablespace") {
            self.tablespace()?;
        }
        Ok(())
    }

    fn element(&mut self) -> Read<Element> {
        if self.take("like") {
            return Ok(Element::Like(self.name()?, self.including()?));
        }
        Ok(match self.sees_constraint() {
            true => Element::Constraint(Box::new(self.table_constraint()?)),
            false => Element::Column(Box::new(self.column()?)),
        })
    }

    fn including(&mut self) -> Read<Including> {
        let mut parts = Including::default();
        while let Some(included) = self.any(&[("including", true), ("excluding", false)]) {
            let flags = [
                ("comments", &mut parts.comments),
                ("constraints", &mut parts.constraints),
                ("defaults", &mut parts.defaults),
                ("generated", &mut parts.generated),
                ("identity", &mut parts.identity),
                ("indexes", &mut parts.indexes),
            ];
            let others = ["all", "compression", "statistics", "storage"];
            let mut known = flags.iter().map(|(word, _)| *word).chain(others);
            let Some(word) = known.find(|word| self.take(word)) else {
                return self.unexpected("an option of LIKE");
            };
            for (_, flag) in flags
                .into_iter()
                .filter(|(w, _)| word == "all" || word == *w)
            {
                *flag = included;
            }
        }
        Ok(parts)
    }

    fn create_index(&mut self, unique: bool) -> Read<CreateIndex> {
        let mut create = CreateIndex {
            unique,
            concurrently: self.take("concurrently"),
            if_not_exists: self.take("if not exists"),
            ..CreateIndex::default()
        };
        if create.if_not_exists || !self.sees("on") {
            create.name = Some(self.name()?.name);
        }
        self.expect("on")?;
        create.table = self.table_name()?;
        if self.take("using") {
            create.method = self.index_method()?;
        }
        create.keys = self.enclosed(|reader| reader.list(Self::index_key))?;
        if self.take("include") {
            create.include = self.identifiers()?;
        }
        create.nulls_not_distinct = self.nulls_not_distinct();
        create.options = self.optional_storage_options()?;
        if self.take("tablespace") {
            self.tablespace()?;
        }
        if self.take("where") {
            create.predicate = Some(Box::new(self.expr()?));
        }
        Ok(create)
    }

    pub(super) fn nulls_not_distinct(&mut self) -> bool {
        let found = self.any(&[("nulls not distinct", true), ("nulls distinct", false)]);
        found.unwrap_or(false)
    }

    pub(super) fn index_method(&mut self) -> Read<IndexMethod> {
        let error = match self.identifier()?.as_str() {
            "btree" => return Ok(IndexMethod::Btree),
            "hash" => return Ok(IndexMethod::Hash),
            "gin" => return Ok(IndexMethod::Gin),
            "brin" => return Ok(IndexMethod::Brin),
            known @ ("gist" | "spgist") => Error::unsupported(format!("USING {known}"))
                .hint("only btree, hash, gin and brin indexes are supported"),
            other => Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("access method \"{other}\" does not exist"),
            ),
        };
        Err(error.into())
    }

    pub(super) fn index_key(&mut self) -> Read<IndexKey> {
        let is_column = self.parser.peek_nth_token_ref(1).token != Token::LParen
            && self.parser.peek_nth_token_ref(1).token != Token::Period;
        let expr = if self.sees_token(&Token::LParen) {
            self.enclosed(Self::expr)?
        } else if is_column {
            ast::Expr::Identifier(ast::Ident::with_quote('"', self.identifier()?))
        } else {
            self.parser.parse_subexpr(u8::MAX)?
        };
        self.collation()?;
        let clauses = ["asc", "desc", "nulls first", "nulls last", "with"];
        let has_class = matches!(self.parser.peek_token_ref().token, Token::Word(_))
            && !clauses.iter().any(|words| self.sees(words));
        let operator_class = has_class.then(|| self.name()).transpose()?.map(|n| n.name);
        let mut class_options = Vec::new();
        if has_class && self.sees_token(&Token::LParen) {
            class_options = self.storage_options()?;
        }
        Ok(IndexKey {
            expr,
            operator_class,
            class_options,
            desc: self.any(&[("asc", false), ("desc", true)]),
            nulls_first: self.any(&[("nulls first", true), ("nulls last", false)]),
        })
    }
}
