//! The plots of the report and of `dbos bench`: panels side by side under one legend, as SVG.
//!
//! A bar or a dot is a median, and its whisker the range. Each bar carries its value. The paper's
//! values are dashed lines.

mod axis;
mod values;

use std::fmt::Write as _;

use self::axis::Axis;
pub use self::values::{Spread, number, ranged, rounded};

/// Pixels of one panel, and of its margins.
const WIDTH: f64 = 460.0;
const HEIGHT: f64 = 290.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 14.0;
const TOP: f64 = 26.0;
const BOTTOM: f64 = 46.0;
const LEGEND_ROW: f64 = 19.0;
/// The share of a category that its bars fill.
const BARS: f64 = 0.8;
const BAR_MAX: f64 = 44.0;
/// Values stand upright above narrower bars.
const LEVEL_VALUE_MIN: f64 = 30.0;
/// A line with more points is a time line, and gets no dots.
const DOTS_MAX: usize = 20;
const PAPER: &str = "stroke=\"#b3123c\" stroke-width=\"1.6\" stroke-dasharray=\"5 3\"";

/// Prefixes of the series' names, each with its colours. The last entry is for all other series.
type Palette = [(&'static str, &'static [&'static str])];

/// The series of one system share a hue.
const BY_SYSTEM: &Palette = &[
    (
        "DBOS",
        &[
            "#1f5fbf", "#7db4f0", "#0b2e66", "#1fa8b8", "#8f86e0", "#a3dbe0",
        ],
    ),
    (
        "gRPC",
        &["#e07b14", "#f6c07e", "#8f4300", "#c9a08a", "#d9b300"],
    ),
    ("PostgreSQL", &["#2f8f5b", "#93d1ab"]),
    ("", &["#6f7782", "#b9bfc7", "#8a5fb0", "#33383f"]),
];
/// Okabe and Ito's colours, which readers with colour blindness can tell apart.
const DISTINCT: &Palette = &[(
    "",
    &[
        "#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#000000", "#f0e442",
    ],
)];

#[derive(Clone, Debug, PartialEq)]
pub enum XAxis {
    /// Bars. A point's x is the index of its category.
    Categories(Vec<String>),
    Linear,
    /// Logarithmic, with a tick and its label at each of these values.
    Ticks(Vec<(f64, String)>),
}

pub struct Series {
    pub name: String,
    pub points: Vec<(f64, Spread)>,
}

pub enum Mark {
    /// A value of the paper, across the panel.
    Level(f64, &'static str),
    /// A value of the paper at one x. The legend has its label.
    At(f64, f64, &'static str),
    /// A moment on a time line.
    Event(f64, String),
}

pub struct Panel {
    pub title: &'static str,
    pub x_label: &'static str,
    pub x: XAxis,
    pub y_label: &'static str,
    pub log_y: bool,
    pub series: Vec<Series>,
    pub marks: Vec<Mark>,
}

/// Maps the values of one axis to pixels.
struct Scale {
    axis: Axis,
    /// On a logarithmic axis, exponents.
    ends: (f64, f64),
    pixels: (f64, f64),
}

impl Scale {
    fn pixel(&self, value: f64) -> f64 {
        self.pixel_of_place(self.axis.to(value))
    }

    fn pixel_of_place(&self, place: f64) -> f64 {
        let share = (place - self.ends.0) / (self.ends.1 - self.ends.0);
        self.pixels.0 + share.clamp(0.0, 1.0) * (self.pixels.1 - self.pixels.0)
    }

    /// Pixels and labels of round values.
    fn ticks(&self) -> Vec<(f64, String)> {
        let places = self.axis.marks(self.ends.0, self.ends.1).into_iter();
        let value = |place: f64| {
            if self.axis.log {
                10f64.powf(place)
            } else {
                place
            }
        };
        let tick = |place| (self.pixel_of_place(place), abbreviated(value(place)));
        places.map(tick).collect()
    }
}

/// 20,000 as "20K".
fn abbreviated(value: f64) -> String {
    let units = [(1e9, "G"), (1e6, "M"), (1e3, "K")];
    let found = units.into_iter().find(|(unit, _)| value >= unit * 0.999);
    let (unit, suffix) = found.unwrap_or((1.0, ""));
    format!("{}{suffix}", (value / unit * 1e4).round() / 1e4)
}

fn extremes(places: impl Iterator<Item = f64>) -> (f64, f64) {
    let finite = places.filter(|place| place.is_finite()).map(|p| (p, p));
    let ends = finite.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    ends.unwrap_or((0.0, 1.0))
}

impl Panel {
    /// Divides a panel of bars into panels of at most `size` categories.
    pub fn split(self, size: usize) -> Vec<Self> {
        let XAxis::Categories(names) = &self.x else {
            return vec![self];
        };
        let part = |(number, names): (usize, &[String])| {
            let first = (number * size) as f64;
            let series = self.series.iter().map(|series| {
                let points = series.points.iter().map(|(x, y)| (x - first, *y));
                Series {
                    name: series.name.clone(),
                    points: points
                        .filter(|(x, _)| (0.0..names.len() as f64).contains(x))
                        .collect(),
                }
            });
            Self {
                x: XAxis::Categories(names.to_vec()),
                series: series.collect(),
                marks: Vec::new(),
                ..self
            }
        };
        names.chunks(size).enumerate().map(part).collect()
    }

    fn points(&self) -> impl Iterator<Item = &(f64, Spread)> {
        self.series.iter().flat_map(|series| &series.points)
    }

    fn x_scale(&self) -> Scale {
        let log = matches!(self.x, XAxis::Ticks(_));
        let axis = Axis { log };
        let (low, high) = extremes(self.points().map(|(x, _)| axis.to(*x)));
        let margin = ((high - low) * 0.06).max(0.03);
        let ends = match &self.x {
            XAxis::Categories(names) => (-0.5, names.len().max(1) as f64 - 0.5),
            XAxis::Linear => (0.0, high + margin),
            XAxis::Ticks(_) => (low - margin, high + margin),
        };
        let pixels = (LEFT, WIDTH - RIGHT);
        Scale { axis, ends, pixels }
    }

    fn y_scale(&self) -> Scale {
        let axis = Axis { log: self.log_y };
        let marked = self.marks.iter().filter_map(|mark| match mark {
            Mark::Level(y, _) | Mark::At(_, y, _) => Some(*y),
            Mark::Event(..) => None,
        });
        let values = self
            .points()
            .flat_map(|(_, y)| [y.min, y.max])
            .chain(marked);
        let values = values.filter(|y| *y > 0.0);
        let (low, high) = extremes(values.map(|y| axis.to(y)));
        let ends = match (self.log_y, &self.x) {
            // The highest bar leaves room for its value.
            (false, XAxis::Categories(_)) => (0.0, high * 1.2),
            (false, _) => (0.0, high * 1.14),
            // Bars start at a power of ten.
            (true, XAxis::Categories(_)) => ((low - 0.15).floor(), high + 0.2),
            (true, _) => (low - 0.2, high + 0.25),
        };
        let pixels = (HEIGHT - BOTTOM, TOP);
        Scale { axis, ends, pixels }
    }

    fn draw(&self, svg: &mut String, legend: &Legend<'_>) {
        let (x, y) = (self.x_scale(), self.y_scale());
        self.axes(svg, &x, &y);
        for (number, series) in self.series.iter().enumerate() {
            let colour = legend.colour(&series.name);
            match self.x {
                XAxis::Categories(_) => self.bars(svg, number, colour, (&x, &y)),
                _ => curve(svg, series, colour, (&x, &y)),
            }
        }
        for mark in &self.marks {
            self.mark(svg, mark, (&x, &y));
        }
    }

    fn axes(&self, svg: &mut String, x: &Scale, y: &Scale) {
        let ((left, right), (bottom, top)) = (x.pixels, y.pixels);
        text(svg, (left, 15.0), "font-weight=\"600\"", self.title);
        for (at, label) in y.ticks() {
            line(svg, (left, at), (right, at), "stroke=\"#e6e8eb\"");
            text(svg, (left - 6.0, at + 4.0), "text-anchor=\"end\"", &label);
        }
        let ticks = match &self.x {
            XAxis::Categories(names) => {
                let tick = |(at, name): (usize, &String)| (x.pixel(at as f64), name.clone());
                names.iter().enumerate().map(tick).collect()
            }
            XAxis::Ticks(ticks) => {
                let tick = |(at, name): &(f64, String)| (x.pixel(*at), name.clone());
                let shown =
                    |(at, _): &&(f64, String)| (x.ends.0..=x.ends.1).contains(&x.axis.to(*at));
                ticks.iter().filter(shown).map(tick).collect()
            }
            XAxis::Linear => x.ticks(),
        };
        let (dark, middle) = ("stroke=\"#555\"", "text-anchor=\"middle\"");
        line(svg, (left, bottom), (right, bottom), dark);
        for (at, label) in ticks {
            line(svg, (at, bottom), (at, bottom + 4.0), dark);
            for (row, part) in label.lines().enumerate() {
                text(svg, (at, bottom + 18.0 + 15.0 * row as f64), middle, part);
            }
        }
        text(
            svg,
            ((left + right) / 2.0, HEIGHT - 8.0),
            middle,
            self.x_label,
        );
        let suffix = if self.log_y { " (log)" } else { "" };
        let label = format!("{}{suffix}", self.y_label);
        let turned = format!("{middle} transform=\"rotate(-90)\"");
        text(svg, (-(top + bottom) / 2.0, 14.0), &turned, &label);
    }

    /// The bars of one series. Each category centres the bars that it has.
    fn bars(&self, svg: &mut String, number: usize, colour: &str, (x, y): (&Scale, &Scale)) {
        let among = |series: &[Series], at: f64| {
            let has = |series: &&Series| series.points.iter().any(|(x, _)| *x == at);
            series.iter().filter(has).count() as f64
        };
        let counts = self.points().map(|(at, _)| among(&self.series, *at));
        let width = (category(x) * BARS / counts.fold(1.0, f64::max)).min(BAR_MAX);
        let series = &self.series[number];
        for (at, value) in &series.points {
            let offset = among(&self.series[..number], *at) - among(&self.series, *at) / 2.0;
            let (left, top) = (x.pixel(*at) + offset * width, y.pixel(value.median));
            let _ = writeln!(
                svg,
                "<rect x=\"{left:.1}\" y=\"{top:.1}\" width=\"{:.1}\" height=\"{:.1}\" \
                 fill=\"{colour}\">{}</rect>",
                width - 1.0,
                y.pixels.0 - top,
                tooltip(series, value),
            );
            let middle = left + (width - 1.0) / 2.0;
            let ends = [value.min, value.max].map(|end| (middle, y.pixel(end)));
            line(svg, ends[0], ends[1], "stroke=\"#111\"");
            bar_value(svg, ends[1], width, value.median);
        }
    }

    fn mark(&self, svg: &mut String, mark: &Mark, (x, y): (&Scale, &Scale)) {
        match mark {
            Mark::Level(value, label) => {
                let at = y.pixel(*value);
                line(svg, (x.pixels.0, at), (x.pixels.1, at), PAPER);
                text(svg, (x.pixels.0 + 4.0, at - 5.0), "fill=\"#b3123c\"", label);
            }
            Mark::At(at, value, _) => {
                let half = match self.x {
                    XAxis::Categories(_) => category(x) * BARS / 2.0,
                    _ => 12.0,
                };
                let (middle, at) = (x.pixel(*at), y.pixel(*value));
                line(svg, (middle - half, at), (middle + half, at), PAPER);
            }
            Mark::Event(at, label) => {
                let (at, style) = (x.pixel(*at), "stroke=\"#555\" stroke-dasharray=\"2 3\"");
                line(svg, (at, y.pixels.0), (at, y.pixels.1), style);
                text(svg, (at + 4.0, y.pixels.1 + 11.0), "", label);
            }
        }
    }
}

/// Pixels of one category.
fn category(x: &Scale) -> f64 {
    (x.pixels.1 - x.pixels.0) / (x.ends.1 - x.ends.0)
}

/// Writes a bar's value above the upper end of its whisker.
fn bar_value(svg: &mut String, (x, y): (f64, f64), width: f64, value: f64) {
    let value = rounded(value);
    if width >= LEVEL_VALUE_MIN {
        let style = "font-size=\"10\" text-anchor=\"middle\"";
        text(svg, (x, y - 3.0), style, &value);
    } else {
        let style = "font-size=\"10\" transform=\"rotate(-90)\"";
        text(svg, (3.0 - y, x + 3.5), style, &value);
    }
}

fn curve(svg: &mut String, series: &Series, colour: &str, (x, y): (&Scale, &Scale)) {
    let place = |(at, value): &(f64, Spread)| (x.pixel(*at), y.pixel(value.median));
    let places = series.points.iter().map(place);
    let path: Vec<String> = places.map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
    let dense = series.points.len() > DOTS_MAX;
    let _ = writeln!(
        svg,
        "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"{}\"/>",
        path.join(" "),
        if dense { 1.3 } else { 2.0 },
    );
    for point in series.points.iter().filter(|_| !dense) {
        let ((cx, cy), value) = (place(point), &point.1);
        let ends = [value.min, value.max].map(|end| (cx, y.pixel(end)));
        line(svg, ends[0], ends[1], &format!("stroke=\"{colour}\""));
        let _ = writeln!(
            svg,
            "<circle cx=\"{cx:.1}\" cy=\"{cy:.1}\" r=\"3.5\" fill=\"{colour}\">{}</circle>",
            tooltip(series, value)
        );
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

fn tooltip(series: &Series, value: &Spread) -> String {
    let name = escaped(&series.name);
    let value = ranged(*value, "");
    format!("<title>{name}: {value}</title>")
}

fn line(svg: &mut String, (x1, y1): (f64, f64), (x2, y2): (f64, f64), style: &str) {
    let _ = writeln!(
        svg,
        "<path d=\"M{x1:.1} {y1:.1}L{x2:.1} {y2:.1}\" {style}/>"
    );
}

fn text(svg: &mut String, (x, y): (f64, f64), style: &str, content: &str) {
    if !content.is_empty() {
        let content = escaped(content);
        let _ = writeln!(
            svg,
            "<text x=\"{x:.1}\" y=\"{y:.1}\" {style}>{content}</text>"
        );
    }
}

/// Names with their colours. A value of the paper has no colour of its own.
struct Legend<'a>(Vec<(&'a str, Option<&'static str>)>);

impl<'a> Legend<'a> {
    fn of(panels: &'a [Panel], palette: &Palette) -> Self {
        let mut entries = Vec::new();
        let mut used = vec![0; palette.len()];
        for series in panels.iter().flat_map(|panel| &panel.series) {
            let name = series.name.as_str();
            if entries.iter().all(|(known, _)| *known != name) {
                let hue = palette
                    .iter()
                    .position(|(system, _)| name.starts_with(system));
                let hue = hue.unwrap_or(palette.len() - 1);
                let shades = palette[hue].1;
                entries.push((name, Some(shades[used[hue] % shades.len()])));
                used[hue] += 1;
            }
        }
        for mark in panels.iter().flat_map(|panel| &panel.marks) {
            if let Mark::At(_, _, label) = mark
                && !entries.contains(&(*label, None))
            {
                entries.push((label, None));
            }
        }
        Self(entries)
    }

    fn colour(&self, name: &str) -> &'static str {
        let entry = self.0.iter().find(|(known, _)| *known == name);
        entry.and_then(|(_, colour)| *colour).unwrap_or("#000")
    }

    /// Draws the entries below the panels, in rows of `width`. Returns the height of the plot.
    fn draw(&self, svg: &mut String, width: f64) -> f64 {
        let (mut x, mut y) = (8.0, HEIGHT + 14.0);
        for (name, colour) in &self.0 {
            let letter = |c: char| if c.is_uppercase() { 9.6 } else { 6.1 };
            let length = 33.0 + name.chars().map(letter).sum::<f64>();
            if x + length > width && x > 8.0 {
                (x, y) = (8.0, y + LEGEND_ROW);
            }
            let style = match colour {
                Some(colour) => format!("stroke=\"{colour}\" stroke-width=\"10\""),
                None => PAPER.into(),
            };
            line(svg, (x, y - 4.0), (x + 14.0, y - 4.0), &style);
            text(svg, (x + 19.0, y), "", name);
            x += length;
        }
        y + 8.0
    }
}

/// One SVG document with `panels` in a row. The series of one system share a hue.
pub fn svg(panels: &[Panel]) -> String {
    document(panels, BY_SYSTEM)
}

/// As [`svg`], with a different hue for each series.
pub fn svg_in_distinct_colours(panels: &[Panel]) -> String {
    document(panels, DISTINCT)
}

fn document(panels: &[Panel], palette: &Palette) -> String {
    let legend = Legend::of(panels, palette);
    let mut body = String::new();
    for (number, panel) in panels.iter().enumerate() {
        let left = number as f64 * WIDTH;
        let _ = writeln!(body, "<g transform=\"translate({left})\">");
        panel.draw(&mut body, &legend);
        body += "</g>\n";
    }
    let width = panels.len().max(1) as f64 * WIDTH;
    let height = legend.draw(&mut body, width);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" width=\"{width}\" \
         height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"Helvetica,Arial,sans-serif\" font-size=\"13\" fill=\"#222\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n{body}</svg>\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_abbreviated() {
        let labels = [0.0, 0.1 + 0.2, 10f64.powf(2000f64.log10()), 1.5e6].map(abbreviated);
        assert_eq!(labels, ["0", "0.3", "2K", "1.5M"]);
    }

    #[test]
    fn bar_heights_are_proportional_and_the_axis_reaches_the_papers_value() {
        let series = |name: &str, y| Series {
            name: name.into(),
            points: vec![(0.0, Spread::exactly(y))],
        };
        let panel = Panel {
            title: "",
            x_label: "",
            x: XAxis::Categories(vec!["a".into()]),
            y_label: "",
            log_y: false,
            series: vec![series("DBOS", 10.0), series("a <peer>", 40.1)],
            marks: vec![Mark::Level(100.0, "paper")],
        };
        let text = svg(&[panel]);
        let height = |bar: &str| -> f64 { bar.split('"').nth(7).unwrap().parse().unwrap() };
        let bars = text.lines().filter(|line| line.starts_with("<rect x"));
        let heights: Vec<f64> = bars.map(height).collect();
        assert!((heights[1] / heights[0] - 4.0).abs() < 0.05, "{heights:?}");
        assert!(text.contains(">40.1</text>"), "a bar carries its value");
        assert!(text.contains(">100</text>") && text.contains("a &lt;peer&gt;"));
    }
}
