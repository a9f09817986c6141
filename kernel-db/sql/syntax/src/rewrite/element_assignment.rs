//! `UPDATE t SET list[i] = value`.
//!
//! The parser takes only a name as the target. So the tokens become `list = MARK [i] = value`, and
//! the grammar reads what follows the mark as one expression: the value, with the subscripts.

use sqlparser::ast::{self, AccessExpr, BinaryOperator, Ident};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::keyword;
use crate::parser::is_blank;

/// No statement can contain a NUL character.
const MARK: &str = "\0element";

/// Inserts the mark after each target of a SET list that has subscripts.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    use Keyword::{DISTINCT, FROM, RETURNING, SET, UPDATE, WHERE};
    if !tokens.iter().any(|token| token.token == Token::LBracket) {
        return tokens;
    }
    let mut out = Vec::with_capacity(tokens.len());
    // The nesting depth of the SET list, and how many tokens its current assignment has had.
    let (mut depth, mut list_depth, mut seen) = (0_usize, None, 0);
    let (mut is_update, mut previous) = (false, None);
    for token in tokens {
        if !is_blank(&token) {
            let in_list = list_depth == Some(depth);
            seen += 1;
            match (&token.token, keyword(&token)) {
                (Token::LBracket, _)
                    if in_list && seen == 2 && previous != Some(Keyword::ARRAY) =>
                {
                    let marks = [Token::Eq, Token::make_word(MARK, Some('"'))];
                    out.extend(marks.map(|mark| TokenWithSpan::new(mark, token.span)));
                    depth += 1;
                }
                (Token::LBracket | Token::LParen, _) => depth += 1,
                (Token::RBracket | Token::RParen, _) => {
                    depth = depth.saturating_sub(1);
                    list_depth = list_depth.filter(|_| !in_list);
                }
                (Token::Comma, _) if in_list => seen = 0,
                (_, Some(UPDATE)) => is_update = true,
                (_, Some(SET)) if is_update => {
                    (list_depth, seen, is_update) = (Some(depth), 0, false)
                }
                (_, Some(FROM | WHERE | RETURNING)) if in_list && previous != Some(DISTINCT) => {
                    list_depth = None
                }
                _ => {}
            }
            previous = keyword(&token);
        }
        out.push(token);
    }
    out
}

/// Parses `MARK [i] = value`, if the mark comes next.
pub(crate) fn parse(parser: &mut Parser) -> Option<std::result::Result<ast::Expr, ParserError>> {
    let is_marked =
        matches!(&parser.peek_token_ref().token, Token::Word(word) if word.value == MARK);
    is_marked.then(|| {
        parser.next_token();
        let left =
            parser.parse_compound_expr(ast::Expr::Identifier(Ident::new(MARK)), Vec::new())?;
        parser.expect_token(&Token::Eq)?;
        let (left, right) = (Box::new(left), Box::new(parser.parse_expr()?));
        Ok(ast::Expr::BinaryOp {
            left,
            op: BinaryOperator::Assignment,
            right,
        })
    })
}

/// The subscripts and the value, if the right side of an assignment is for one element.
pub fn assigned_element(value: &ast::Expr) -> Option<(&[AccessExpr], &ast::Expr)> {
    let ast::Expr::BinaryOp {
        left,
        op: BinaryOperator::Assignment,
        right,
    } = value
    else {
        return None;
    };
    match left.as_ref() {
        ast::Expr::CompoundFieldAccess { access_chain, .. } => Some((access_chain, right)),
        _ => None,
    }
}

/// The expressions of such an assignment: those in its subscripts, and then its value.
pub fn assigned_element_mut(value: &mut ast::Expr) -> Vec<&mut ast::Expr> {
    let ast::Expr::BinaryOp { left, right, .. } = value else {
        return Vec::new();
    };
    let mut found = Vec::new();
    if let ast::Expr::CompoundFieldAccess { access_chain, .. } = left.as_mut() {
        for access in access_chain {
            // The binder refuses slices and fields.
            if let AccessExpr::Subscript(ast::Subscript::Index { index }) = access {
                found.push(index);
            }
        }
    }
    found.push(right.as_mut());
    found
}
