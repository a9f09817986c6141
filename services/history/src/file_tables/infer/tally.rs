//! What the values of one column reveal about its type and spelling, in constant memory.

use crate::file_tables::description::{DateOrder, Decimal, Options, PRECISION_MAX, Type};
use crate::file_tables::values::{Cell, Origin, boolean, date, number};

/// Evidence for one of two spellings.
#[derive(Clone, Copy, Default)]
pub struct Votes {
    /// How many values are valid only in the first spelling, and only in the second.
    pub only: [u64; 2],
    /// Whether a value has another meaning in each.
    pub is_needed: bool,
}

impl Votes {
    fn count<T: PartialEq>(&mut self, readings: &[Option<T>; 2]) {
        match readings {
            [Some(_), None] => self.only[0] += 1,
            [None, Some(_)] => self.only[1] += 1,
            [first, second] => self.is_needed |= first != second,
        }
    }

    /// The index of the more frequent spelling.
    pub fn winner(self) -> Option<usize> {
        (self.only != [0, 0]).then_some(usize::from(self.only[1] > self.only[0]))
    }
}

/// The years 1990 to 2039 as a spreadsheet's serial numbers.
const SERIAL_DAYS: std::ops::Range<u32> = 32_874..51_136;

pub const MARKS: [Decimal; 2] = [Decimal::Point, Decimal::Comma];
pub const ORDERS: [DateOrder; 2] = [DateOrder::Dmy, DateOrder::Mdy];

#[derive(Default)]
pub struct Tally {
    /// The type that a Parquet file declares.
    pub declared: Option<Type>,
    pub marks: Votes,
    pub orders: Votes,
    /// Whether a number contains a comma.
    pub has_comma: bool,
    values: u64,
    booleans: u64,
    numbers: u64,
    /// Numbers with a unit that the options do not name.
    quantities: u64,
    /// Numbers in JSON strings.
    quoted_numbers: u64,
    /// Numbers in [`SERIAL_DAYS`].
    serials: u64,
    dates: u64,
    has_code: bool,
    /// Under each decimal mark.
    has_fraction: [bool; 2],
    exceeds_bigint: bool,
    has_time: bool,
    has_offset: bool,
}

impl Tally {
    pub fn count(&mut self, cell: Cell<'_>, options: &Options) {
        if cell.is_null(options) || cell.is_missing() {
            return;
        }
        self.values += 1;
        let text = cell.text.trim();
        // The writer of a JSON string has decided against a number and a boolean.
        let weight = u64::from(cell.origin != Origin::JsonString);
        if boolean(text).is_some() {
            self.booleans += weight;
        } else if number::is_code(text) {
            self.has_code = true;
        } else if self.count_number(cell, options) {
            self.numbers += weight;
            self.quoted_numbers += 1 - weight;
            let (whole, _) = text.split_once(['.', ',']).unwrap_or((text, ""));
            self.serials += u64::from(
                whole
                    .parse()
                    .is_ok_and(|days: u32| SERIAL_DAYS.contains(&days)),
            );
        } else if self.count_date(text, options) {
            self.dates += 1;
        } else if number::unit(text).is_some() {
            self.quantities += weight;
        }
    }

    fn count_number(&mut self, cell: Cell<'_>, options: &Options) -> bool {
        let marks = match cell.origin {
            Origin::JsonLiteral => [Decimal::Point; 2],
            _ => MARKS,
        };
        let readings = marks.map(|mark| number::parse(cell.text.trim(), mark, &options.unit));
        self.marks.count(&readings);
        for (plain, has_fraction) in readings.iter().zip(&mut self.has_fraction) {
            let Some(plain) = plain else { continue };
            self.has_comma |= cell.text.contains(',');
            match plain.parse::<i128>() {
                Ok(integer) => self.exceeds_bigint |= i64::try_from(integer).is_err(),
                Err(_) => *has_fraction = true,
            }
        }
        readings.iter().any(Option::is_some)
    }

    fn count_date(&mut self, text: &str, options: &Options) -> bool {
        let readings = ORDERS.map(|order| date::parse(text, order, &options.date_format));
        self.orders.count(&readings);
        let Some(moment) = readings[0].or(readings[1]) else {
            return date::resembles(text);
        };
        self.has_time |= moment.time.is_some();
        self.has_offset |= moment.offset.is_some();
        true
    }

    /// The type of at least half of the values. The others then cause an error, so that a stray
    /// word does not silently turn numbers into text.
    pub fn kind(&self, mark: Option<Decimal>, options: &Options) -> Type {
        let prevails = |count: u64| count > 0 && 2 * count >= self.values;
        if prevails(self.numbers + self.quantities) && !self.has_code && !prevails(self.dates) {
            match self.has_fraction[usize::from(mark == Some(Decimal::Comma))] {
                true => Type::Double,
                false if self.exceeds_bigint => Type::Numeric(PRECISION_MAX, 0),
                false => Type::Bigint,
            }
        } else if prevails(self.dates) {
            match self.has_time {
                true if self.has_offset || options.time_zone.is_some() => Type::Timestamptz,
                true => Type::Timestamp,
                false => Type::Date,
            }
        } else if prevails(self.booleans) {
            Type::Boolean
        } else {
            self.declared.unwrap_or(Type::Text)
        }
    }

    /// Why the inferred type may not be the one that the user expects.
    pub fn doubt(&self, kind: Type) -> Option<&'static str> {
        Some(match kind {
            _ if self.declared.is_some() => return None,
            _ if self.values == 0 => "is text, because it has no values (--column)",
            Type::Text if self.has_code && self.numbers > 0 => {
                "is text, to keep codes such as 007 (--column)"
            }
            Type::Text if self.quoted_numbers == self.values => {
                "is text, because its numbers are JSON strings (--column)"
            }
            Type::Text if 10 * (self.numbers + self.dates) >= self.values => {
                "is text, because only some of its values are numbers or dates (--column)"
            }
            _ if self.serials == self.values => {
                "may hold a spreadsheet's dates (--column NAME:date --date-format excel)"
            }
            _ => return None,
        })
    }
}
