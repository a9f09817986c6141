//! Replaces the polymorphic types of a signature by the types of a call's arguments.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType;
use kernel_sql_types::cast::{CastContext, can_cast, common_type};
use kernel_sql_types::types::Polymorphic;

/// What the polymorphic types of one signature stand for in one call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Binding {
    /// Of `anyelement` and its kin. None if only literals of unknown type were given for them.
    element: Option<DataType>,
    compatible: DataType,
}

impl Binding {
    /// None if the arguments do not fit the parameters, even with implicit casts.
    pub fn of(parameters: &[DataType], args: &[DataType]) -> Option<Self> {
        let (mut element, mut compatible) = (None, Vec::new());
        for (&parameter, &arg) in parameters.iter().zip(args) {
            let kind = match parameter {
                _ if arg == DataType::Unknown => continue,
                DataType::Any(kind) => kind,
                _ if can_cast(arg, parameter, CastContext::Implicit) => continue,
                _ => return None,
            };
            let given = match kind {
                Polymorphic::Array | Polymorphic::CompatibleArray => arg.element()?,
                Polymorphic::NonArray if arg.element().is_some() => return None,
                Polymorphic::Enum if !matches!(arg, DataType::Enum(_)) => return None,
                _ => arg,
            };
            match kind {
                Polymorphic::Independent => {}
                Polymorphic::Compatible | Polymorphic::CompatibleArray => compatible.push(given),
                _ if *element.get_or_insert(given) != given => return None,
                _ => {}
            }
        }
        let compatible = common_type(&compatible, "argument").ok()?;
        let takes_array = parameters.contains(&DataType::Any(Polymorphic::CompatibleArray));
        let nests = takes_array && compatible.element().is_some();
        (!nests).then_some(Self {
            element,
            compatible,
        })
    }

    /// The actual type for a declared one. `given` is the argument's type; `Unknown` for a result.
    pub fn actual(&self, declared: DataType, given: DataType) -> Result<DataType> {
        let DataType::Any(kind) = declared else {
            return Ok(declared);
        };
        let message = "could not determine polymorphic type because input has type unknown";
        let element = || {
            self.element
                .ok_or_else(|| Error::new(sqlstate::DATATYPE_MISMATCH, message))
        };
        match kind {
            Polymorphic::Compatible => Ok(self.compatible),
            Polymorphic::CompatibleArray => self.compatible.array(),
            _ if given != DataType::Unknown => Ok(given),
            Polymorphic::Independent => Ok(DataType::Text),
            Polymorphic::Array => element()?.array(),
            Polymorphic::Element | Polymorphic::NonArray | Polymorphic::Enum => element(),
        }
    }
}
