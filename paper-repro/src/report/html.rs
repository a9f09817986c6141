//! Renders the Markdown pages as one HTML page that needs no other file.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::markdown::{Page, anchor};
use super::{COMPARISONS, DETAILS, Parts, SUMMARY, Shown, pages, paper};
use crate::plot;

const STYLE: &str = include_str!("style.css");

pub fn html(parts: &Parts<'_>) -> String {
    let mut html = format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\"><title>{}</title>\
         <style>{STYLE}</style></head><body>\n",
        paper::TITLE
    );
    let shown = parts.figures();
    for page in pages(parts) {
        html += &format!("<section id=\"{}\">\n", page.file);
        pulldown_cmark::html::push_html(&mut html, events(&page, &shown).into_iter());
        html += "</section>\n";
    }
    html + "</body></html>\n"
}

/// The page with ids on its headings, its plots inlined, and any HTML in it turned into text.
fn events<'a>(page: &'a Page, shown: &[Shown<'_>]) -> Vec<Event<'a>> {
    let mut parser = Parser::new_ext(&page.text, Options::ENABLE_TABLES).into_offset_iter();
    let mut events = Vec::new();
    while let Some((event, source)) = parser.next() {
        events.push(match event {
            Event::Start(Tag::Heading { level, .. }) => {
                let anchor = anchor(page.text[source].trim_start_matches('#').trim());
                Event::Html(format!("<{level} id=\"{}-{anchor}\">", page.file).into())
            }
            Event::Start(Tag::Image { dest_url, .. }) => {
                parser.find(|(event, _)| *event == Event::End(TagEnd::Image));
                let is_plot = |of: &&Shown<'_>| of.plot_file().as_deref() == Some(&dest_url);
                let svg = shown
                    .iter()
                    .find(is_plot)
                    .map(|of| plot::svg(&of.view.panels));
                Event::Html(svg.unwrap_or_default().into())
            }
            Event::Start(Tag::Link { dest_url, .. }) => Event::Html(link(page, &dest_url).into()),
            Event::Html(text) | Event::InlineHtml(text) => Event::Text(text),
            other => other,
        });
    }
    events
}

/// The opening tag of a link. The HTML page has no neighbours, so a link to a file leads nowhere.
fn link(page: &Page, target: &str) -> String {
    let (file, heading) = target.split_once('#').unwrap_or((target, ""));
    let file = if file.is_empty() { page.file } else { file };
    if target == paper::DOI {
        format!("<a href=\"{target}\">")
    } else if ![SUMMARY, COMPARISONS, DETAILS].contains(&file) {
        "<a>".into()
    } else if heading.is_empty() {
        format!("<a href=\"#{file}\">")
    } else {
        format!("<a href=\"#{file}-{}\">", anchor(heading))
    }
}
