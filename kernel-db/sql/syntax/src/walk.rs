//! Walks over sqlparser's syntax trees. All code in this crate walks through these functions.
//!
//! sqlparser compiles the walk over its whole grammar once for each type of visitor: about 1,500
//! functions each time. Here every visitor goes behind one of two `dyn` adapters, so the walk is
//! compiled twice. The adapters forward the hooks for queries, selects, relations, table factors,
//! expressions and statements. They do not forward the hooks for values.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, Visit, VisitMut, Visitor, VisitorMut,
};

/// Defines `$walk`, with an adapter for `$visitor` and a type that hides the visitor's `Break`.
macro_rules! walker {
    ($(#[$doc:meta])* $walk:ident, $visit:ident, $visitor:ident, $($mutable:tt)?) => {
        $(#[$doc])*
        pub fn $walk<V: $visitor>(
            node: &$($mutable)? impl $visit,
            visitor: &mut V,
        ) -> ControlFlow<V::Break> {
            struct Adapter<'a>(&'a mut dyn $visitor<Break = ()>);
            struct Erased<'a, V: $visitor>(&'a mut V, Option<V::Break>);
            walker!(@hooks $visitor,
                pre_visit_query: &$($mutable)? Query,
                post_visit_query: &$($mutable)? Query,
                pre_visit_select: &$($mutable)? Select,
                post_visit_select: &$($mutable)? Select,
                pre_visit_relation: &$($mutable)? ObjectName,
                post_visit_relation: &$($mutable)? ObjectName,
                pre_visit_table_factor: &$($mutable)? TableFactor,
                post_visit_table_factor: &$($mutable)? TableFactor,
                pre_visit_expr: &$($mutable)? Expr,
                post_visit_expr: &$($mutable)? Expr,
                pre_visit_statement: &$($mutable)? Statement,
                post_visit_statement: &$($mutable)? Statement
            );
            let mut erased = Erased(visitor, None);
            let _ = $visit::visit(node, &mut Adapter(&mut erased));
            erased.1.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        }
    };
    (@hooks $visitor:ident, $($hook:ident: $node:ty),*) => {
        impl $visitor for Adapter<'_> {
            type Break = ();
            $(fn $hook(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*
        }

        impl<V: $visitor> $visitor for Erased<'_, V> {
            type Break = ();
            $(fn $hook(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$hook(node).map_break(|value| self.1 = Some(value))
            })*
        }
    };
}

walker!(
    /// Shows `node` and everything below it to `visitor`, until that breaks.
    read,
    Visit,
    Visitor,
);
walker!(
    /// As [`read`], for a visitor that edits the tree.
    edit,
    VisitMut,
    VisitorMut,
    mut
);

/// Calls `each` with every expression, before its operands.
pub fn expressions<B>(
    node: &impl Visit,
    each: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Each<F>(F);
    impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for Each<F> {
        type Break = B;
        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }
    read(node, &mut Each(each))
}

/// Calls `each` with every expression, after its operands.
pub fn expressions_mut<B>(
    node: &mut impl VisitMut,
    each: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Each<F>(F);
    impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for Each<F> {
        type Break = B;
        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }
    edit(node, &mut Each(each))
}

/// Calls `each` with every name of a table or view.
pub fn relations<B>(
    node: &impl Visit,
    each: impl FnMut(&ObjectName) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Each<F>(F);
    impl<B, F: FnMut(&ObjectName) -> ControlFlow<B>> Visitor for Each<F> {
        type Break = B;
        fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<B> {
            self.0(name)
        }
    }
    read(node, &mut Each(each))
}

/// Calls `each` with the name of every function that an expression or FROM calls.
pub fn function_names(node: &mut impl VisitMut, each: impl FnMut(&mut ObjectName)) {
    struct Each<F>(F);
    impl<F: FnMut(&mut ObjectName)> VisitorMut for Each<F> {
        type Break = ();

        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if let Expr::Function(call) = expr {
                self.0(&mut call.name);
            }
            ControlFlow::Continue(())
        }

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table {
                name,
                args: Some(_),
                ..
            }
            | TableFactor::Function { name, .. } = factor
            {
                self.0(name);
            }
            ControlFlow::Continue(())
        }
    }
    let _ = edit(node, &mut Each(each));
}
