//! Compiles and evaluates CEL. Parts: the expression, and the JSON that each variable has.

use ::cel::{Budget, Inputs, Program, Schema, Scope, Type, Value, Variable};

pub const SCOPE: Scope = Scope::of(&Variable::ALL);

/// Has every field but `missing`.
#[derive(Clone, Copy)]
struct AnySchema;

impl Schema for AnySchema {
    fn field(self, name: &str) -> Result<Type<Self>, String> {
        match name {
            "missing" => Err("there is no such field".to_owned()),
            _ => Ok(Type::Described(self)),
        }
    }

    fn element(self) -> Type<Self> {
        Type::Described(self)
    }
}

pub fn run(input: &[u8]) {
    let [text, json] = crate::first_parts(input).map(String::from_utf8_lossy);
    let Ok(program) = Program::compile(&text, SCOPE) else {
        return;
    };
    let _ = program.lookups();
    let _ = program.keys_used(Variable::Headers);
    let _ = program.constant_results();
    let _ = program.never_lists();
    let _ = program.fields(SCOPE);
    let _ = program.unguarded_reads(|_| true);
    program.check(|_| Type::Described(AnySchema)).ok();

    let (mut inputs, mut budget) = (Inputs::default(), Budget::default());
    let value = ::cel::from_json(&json, ::cel::DEPTH, 10_000);
    if value.is_ok() {
        budget.literals().add_document(json.to_string());
    }
    let value = value.unwrap_or_else(|_| Value::text(&json));
    for variable in Variable::ALL {
        inputs.set(variable, value.clone());
    }
    let now = ::cel::times::unix(1_800_000_000.5).unwrap();
    inputs.set(Variable::Now, Value::Timestamp(now));
    if let Ok(result) = program.evaluate(&inputs, &mut budget) {
        let _ = ::cel::scalar_text(&result);
        ::cel::json_text(&result, &mut Budget::for_output()).ok();
        if let Value::String(text) = result {
            ::cel::times::parse_any(&text).ok();
        }
    }
}
