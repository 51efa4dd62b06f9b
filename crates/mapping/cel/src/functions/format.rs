//! CEL's function `format`, as in `"%s is %d".format([a, b])`.

use super::{EvalResult, FunctionDef, list_arg, method, text_arg};
use crate::{
    budget::{Budget, Fault},
    value::{Value, nearest_f64},
};

pub(super) const TABLE: &[FunctionDef] = &[method("format", 2, 2, format)];

/// Maximum number of decimal places that CEL's `format` writes. A double has at most 17 significant digits.
const MAX_PRECISION: usize = 40;

fn format(args: &[Value], budget: &mut Budget) -> EvalResult {
    let template = text_arg("format", args, 0)?;
    let mut values = list_arg("format", args, 1)?.iter();
    budget.charge_bytes(template.len())?;
    let mut output = String::new();
    let mut rest = template.as_ref();
    while let Some((before, clause)) = rest.split_once('%') {
        output.push_str(before);
        let (precision, clause) = split_precision(clause)?;
        let Some(verb) = clause.chars().next() else {
            return Fault::err("format(): a % at the end; %% writes one");
        };
        rest = clause.get(verb.len_utf8()..).unwrap_or_default();
        if verb == '%' {
            output.push('%');
            continue;
        }
        let Some(value) = values.next() else {
            return Fault::err("format(): more % than values");
        };
        let len_before = output.len();
        write_value(verb, precision, value, budget, &mut output)?;
        budget.charge_bytes(output.len() - len_before)?;
    }
    if values.next().is_some() {
        return Fault::err("format(): more values than %");
    }
    output.push_str(rest);
    Ok(Value::text(&output))
}

/// Splits a precision such as `.2` off the text after a `%`. Returns the precision (6 by default) and the rest.
fn split_precision(clause: &str) -> Result<(usize, &str), Fault> {
    let Some(digits) = clause.strip_prefix('.') else {
        return Ok((6, clause));
    };
    let end = digits
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(digits.len());
    let (number, rest) = digits.split_at_checked(end).unwrap_or((digits, ""));
    match number.parse::<usize>() {
        Ok(precision) if precision <= MAX_PRECISION => Ok((precision, rest)),
        Ok(_) | Err(_) => Fault::err(format!("format(): a precision is 0 to {MAX_PRECISION}")),
    }
}

/// Appends one value to `output` as the format verb says, such as `d` for `%d`.
fn write_value(
    verb: char,
    precision: usize,
    value: &Value,
    budget: &mut Budget,
    output: &mut String,
) -> Result<(), Fault> {
    use std::fmt::Write as _;
    let written = match (verb, value) {
        ('s', value) => {
            append_text(value, budget, output)?;
            Ok(())
        }
        ('d', Value::Int(int)) => write!(output, "{int}"),
        ('d', Value::Uint(uint)) => write!(output, "{uint}"),
        ('f' | 'e' | 'd', Value::Double(double)) if !double.is_finite() => {
            append_text(value, budget, output)?;
            Ok(())
        }
        ('f' | 'e', number @ (Value::Int(_) | Value::Uint(_) | Value::Double(_))) => {
            let double = nearest_f64(number).unwrap_or_default();
            if verb == 'f' {
                write!(output, "{double:.precision$}")
            } else {
                output.push_str(&scientific(double, precision));
                Ok(())
            }
        }
        ('b', Value::Int(int)) => write!(output, "{}{:b}", sign(*int), int.unsigned_abs()),
        ('b', Value::Uint(uint)) => write!(output, "{uint:b}"),
        ('b', Value::Bool(bool)) => write!(output, "{}", u8::from(*bool)),
        ('o', Value::Int(int)) => write!(output, "{}{:o}", sign(*int), int.unsigned_abs()),
        ('o', Value::Uint(uint)) => write!(output, "{uint:o}"),
        ('x', Value::Int(int)) => write!(output, "{}{:x}", sign(*int), int.unsigned_abs()),
        ('x', Value::Uint(uint)) => write!(output, "{uint:x}"),
        ('X', Value::Int(int)) => write!(output, "{}{:X}", sign(*int), int.unsigned_abs()),
        ('X', Value::Uint(uint)) => write!(output, "{uint:X}"),
        ('x' | 'X', Value::String(text)) => write_hex(verb, text.as_bytes(), budget, output),
        ('x' | 'X', Value::Bytes(bytes)) => write_hex(verb, bytes, budget, output),
        (verb, value) => {
            return Fault::err(format!(
                "format(): %{verb} can't write a {}",
                value.type_name()
            ));
        }
    };
    written.or_else(|_| Fault::err("format(): failed"))
}

/// Formats a double with an exponent, which has a sign and at least two digits.
fn scientific(double: f64, precision: usize) -> String {
    let text = format!("{double:.precision$e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, exponent) = match exponent.strip_prefix('-') {
        Some(exponent) => ('-', exponent),
        None => ('+', exponent),
    };
    format!("{digits}e{sign}{exponent:0>2}")
}

const fn sign(int: i64) -> &'static str {
    if int < 0 { "-" } else { "" }
}

fn write_hex(
    verb: char,
    bytes: &[u8],
    budget: &mut Budget,
    output: &mut String,
) -> std::fmt::Result {
    budget
        .charge_bytes(bytes.len())
        .map_err(|_spent| std::fmt::Error)?;
    match verb {
        'x' => data_encoding::HEXLOWER.encode_append(bytes, output),
        _ => data_encoding::HEXUPPER.encode_append(bytes, output),
    }
    Ok(())
}

/// Appends a CEL value to `output`, as text. Every element of a list or map costs work from the budget, since a short
/// expression can build a list that contains the same long value many times.
fn append_text(value: &Value, budget: &mut Budget, output: &mut String) -> Result<(), Fault> {
    budget.charge(1 + value.read_cost())?;
    if let Some(text) = budget.scalar_text(value) {
        output.push_str(&text);
        return Ok(());
    }
    match value {
        Value::Null => output.push_str("null"),
        Value::Type(name) => output.push_str(name),
        Value::Bytes(bytes) => output.push_str(&String::from_utf8_lossy(bytes)),
        Value::Optional(None) => output.push_str("optional.none()"),
        Value::Optional(Some(inner)) => {
            output.push_str("optional.of(");
            append_text(inner, budget, output)?;
            output.push(')');
        }
        Value::List(items) => {
            output.push('[');
            for (index, item) in items.iter().enumerate() {
                output.push_str(if index > 0 { ", " } else { "" });
                append_text(item, budget, output)?;
            }
            output.push(']');
        }
        Value::Map(map) => {
            output.push('{');
            let mut sorted: Vec<_> = map
                .iter()
                .map(|(key, item)| (key.to_string(), item))
                .collect();
            sorted.sort_by(|(a, _), (b, _)| a.cmp(b));
            for (index, (key, item)) in sorted.into_iter().enumerate() {
                output.push_str(if index > 0 { ", " } else { "" });
                budget.charge_bytes(key.len())?;
                output.push_str(&key);
                output.push_str(": ");
                append_text(item, budget, output)?;
            }
            output.push('}');
        }
        _ => {}
    }
    Ok(())
}
