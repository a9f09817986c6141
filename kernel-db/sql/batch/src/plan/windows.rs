//! The window functions of a query as a node.

use kernel_sql_engine::plan::{Expr, FrameBound, WindowCall};

use super::{Node, Operator, Planner, Scope};
use crate::evaluate::places_of;
use crate::pushdown::expr::is_constant;
use crate::window::{Call, Pass, Window};

/// Window functions that are ready to go on top of a node.
pub(super) struct Windowing<'q> {
    /// The row with the results has its places from here on.
    pub base: usize,
    /// Copies of the input's row, and the keys and arguments that must be computed.
    inputs: Vec<(usize, Expr)>,
    passes: Vec<Pass<'q>>,
}

fn has_constant_frame(call: &WindowCall) -> bool {
    let bounds = [&call.frame.start, &call.frame.end];
    bounds.into_iter().all(|bound| match bound {
        FrameBound::Preceding(offset) | FrameBound::Following(offset) => is_constant(offset),
        FrameBound::Unbounded | FrameBound::CurrentRow => true,
    })
}

impl Planner<'_, '_> {
    /// The calls read a row of `width` places in `input`. None if one of them reads an outer row, or
    /// has a subquery that needs a join.
    pub(super) fn windowing<'q>(
        &mut self,
        calls: &'q [WindowCall],
        (input, width): (&Node<'_>, usize),
        scope: Scope,
    ) -> Option<Windowing<'q>> {
        calls.iter().all(has_constant_frame).then_some(())?;
        let base = self.allocate(width + calls.len());
        let mut inputs = Vec::from_iter((base..base + width).zip((scope.base..).map(Expr::Column)));
        // The pipeline computes these, on all of its threads.
        let mut column = |expr: &Expr| {
            let expr = self.plain(expr, scope)?;
            places_of([&expr]).is_subset(&input.places).then_some(())?;
            if matches!(expr, Expr::Column(_) | Expr::Const(_)) {
                return Some(expr);
            }
            let place = self.allocate(1);
            inputs.push((place, expr));
            Some(Expr::Column(place))
        };
        let mut passes: Vec<(&WindowCall, Pass<'q>)> = Vec::new();
        for (written, place) in calls.iter().zip(base + width..) {
            let is_same = |(other, _): &(&WindowCall, _)| other.has_window_of(written);
            let mut pass = match passes.iter().position(is_same) {
                Some(at) => passes.remove(at).1,
                None => Pass {
                    partition: (written.partition.iter().map(&mut column))
                        .collect::<Option<_>>()?,
                    order: (written.order.iter().map(|(key, ..)| column(key)))
                        .collect::<Option<_>>()?,
                    calls: Vec::new(),
                },
            };
            let filter = written.filter.iter().map(&mut column);
            pass.calls.push(Call {
                written,
                filter: filter.collect::<Option<Vec<_>>>()?.pop(),
                args: (written.args.iter().map(&mut column)).collect::<Option<_>>()?,
                place,
            });
            // The window of the last call gives the rows their order.
            passes.push((written, pass));
        }
        let passes = passes.into_iter().map(|(_, pass)| pass).collect();
        Some(Windowing {
            base,
            inputs,
            passes,
        })
    }

    /// `order` is that of the input's rows. Also returns the order of the node's rows.
    pub(super) fn window<'q>(
        &mut self,
        (input, order): (Node<'q>, Vec<usize>),
        by: Windowing<'q>,
    ) -> (Node<'q>, Vec<usize>) {
        let (input, position) = (input.project(by.inputs), self.allocate(1));
        let (mut places, rows, is_reduced) = (input.places.clone(), input.rows, input.is_reduced);
        let calls = by.passes.iter().flat_map(|pass| &pass.calls);
        places.extend(calls.map(|call| call.place).chain([position]));
        let window = Box::new(Window {
            input,
            order,
            passes: by.passes,
            position,
        });
        let node = Node::new(Operator::Window(window), places, rows, is_reduced);
        (node, vec![position])
    }
}
