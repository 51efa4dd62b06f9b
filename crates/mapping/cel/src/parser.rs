//! Parses the tokens of a CEL expression into a syntax tree, by recursive descent, and resolves the names in it.

mod member;

use std::sync::Arc;

use super::{
    Scope,
    lexer::{self, SyntaxError, Token},
    pattern::{MAX_WIDE_CLASSES, wide_classes},
    tree::{Kind, Node, Operator},
};

/// Maximum depth of a CEL syntax tree. The longest chain of fields in `examples/` is eight deep. Parsing, evaluating
/// and dropping each take under 2 KiB of stack per level, far from filling a thread's 2 MiB.
pub(super) const MAX_DEPTH: usize = 96;

/// Maximum number of nested brackets, with one level for the expression itself. CEL's conformance tests have 32.
const MAX_NESTING: usize = 40;

type ParseResult = Result<Node, SyntaxError>;

/// Parses an expression. `locals` are extra names, whose values `eval::evaluate` takes in the same order.
pub(super) fn parse(text: &str, scope: Scope, locals: Vec<Arc<str>>) -> ParseResult {
    let tokens = lexer::tokenize(text)?;
    check_wide_classes(&tokens)?;
    let mut parser = Parser {
        tokens,
        position: 0,
        nesting: 0,
        scope,
        locals,
    };
    let node = parser.parse_expression()?;
    match parser.peek() {
        lexer::Kind::End => Ok(node),
        other => parser.error(format!("{} is not expected here", describe_token(other))),
    }
}

/// Refuses patterns that would take seconds to compile, before the first of them is compiled.
fn check_wide_classes(tokens: &[Token]) -> Result<(), SyntaxError> {
    let mut count = 0;
    for token in tokens {
        if let lexer::Kind::String(text) = &token.kind {
            count += wide_classes(text);
        }
        if count > MAX_WIDE_CLASSES {
            return Err(SyntaxError {
                offset: token.offset,
                message: format!(
                    "the patterns ignore the case of more than {MAX_WIDE_CLASSES} wide classes, such as [a\\S], which takes too long to compile: use lowerAscii() instead of (?i)"
                ),
            });
        }
    }
    Ok(())
}

pub(super) struct Parser {
    tokens: Vec<Token>,
    position: usize,
    nesting: usize,
    scope: Scope,
    pub(super) locals: Vec<Arc<str>>,
}

fn describe_token(kind: &lexer::Kind) -> String {
    match kind {
        lexer::Kind::Ident(name) | lexer::Kind::QuotedIdent(name) => format!("{name:?}"),
        lexer::Kind::Int { .. } | lexer::Kind::Uint(_) | lexer::Kind::Double(_) => {
            "a number".to_owned()
        }
        lexer::Kind::String(_) => "a text".to_owned(),
        lexer::Kind::Bytes(_) => "bytes".to_owned(),
        lexer::Kind::Symbol(mark) => format!("{mark:?}"),
        lexer::Kind::End => "the end".to_owned(),
    }
}

// === tokens ===

impl Parser {
    pub(super) fn peek(&self) -> &lexer::Kind {
        self.peek_at(0)
    }

    fn peek_at(&self, ahead: usize) -> &lexer::Kind {
        self.tokens
            .get(self.position + ahead)
            .map_or(&lexer::Kind::End, |token| &token.kind)
    }

    pub(super) fn is_comma_after_next(&self) -> bool {
        matches!(self.peek_at(1), lexer::Kind::Symbol(","))
    }

    pub(super) fn skip(&mut self, tokens: usize) {
        self.position += tokens;
    }

    fn offset(&self) -> usize {
        let last = self.tokens.last();
        self.tokens
            .get(self.position)
            .or(last)
            .map_or(0, |token| token.offset)
    }

    fn next_token(&mut self) -> lexer::Kind {
        let kind = self.peek().clone();
        self.position += 1;
        kind
    }

    pub(super) fn is_next(&self, symbol: &str) -> bool {
        matches!(self.peek(), lexer::Kind::Symbol(found) if *found == symbol)
    }

    pub(super) fn eat(&mut self, symbol: &str) -> bool {
        let found = self.is_next(symbol);
        self.position += usize::from(found);
        found
    }

    pub(super) fn expect(&mut self, symbol: &str) -> Result<(), SyntaxError> {
        if self.eat(symbol) {
            return Ok(());
        }
        self.error(format!(
            "{} instead of {symbol:?}",
            describe_token(self.peek())
        ))
    }

    pub(super) fn error<T>(&self, message: impl Into<String>) -> Result<T, SyntaxError> {
        self.error_at(self.offset(), message)
    }

    #[expect(clippy::unused_self, reason = "reads like its sibling")]
    fn error_at<T>(&self, offset: usize, message: impl Into<String>) -> Result<T, SyntaxError> {
        Err(SyntaxError {
            offset,
            message: message.into(),
        })
    }

    /// Returns the depth of a syntax tree's node with these children, or an error if the tree gets too deep.
    pub(super) fn node_depth<'a>(
        &self,
        children: impl IntoIterator<Item = &'a Node>,
    ) -> Result<usize, SyntaxError> {
        let deepest_child = children.into_iter().map(|node| node.depth).max();
        let depth = deepest_child.unwrap_or(0) + 1;
        if depth > MAX_DEPTH {
            return self.error(format!(
                "too deep: more than {MAX_DEPTH} operations within each other"
            ));
        }
        Ok(depth)
    }
}

// === operators, loosest first ===

impl Parser {
    pub(super) fn parse_expression(&mut self) -> ParseResult {
        // Each level of brackets calls this function once and takes a dozen stack frames, so the limit is here.
        self.nesting += 1;
        if self.nesting > MAX_NESTING {
            return self.error(format!(
                "too deep: more than {MAX_NESTING} brackets within each other"
            ));
        }
        let node = self.parse_conditional();
        self.nesting -= 1;
        node
    }

    fn parse_conditional(&mut self) -> ParseResult {
        let condition = self.parse_or()?;
        if !self.eat("?") {
            return Ok(condition);
        }
        let then = self.parse_or()?;
        self.expect(":")?;
        let otherwise = self.parse_expression()?;
        let parts = [condition, then, otherwise];
        Ok(Node {
            depth: self.node_depth(&parts)?,
            kind: Kind::If(Box::new(parts)),
        })
    }

    fn parse_or(&mut self) -> ParseResult {
        self.parse_chain("||", Self::parse_and, Kind::Or)
    }

    fn parse_and(&mut self) -> ParseResult {
        self.parse_chain("&&", Self::parse_relation, Kind::And)
    }

    /// Parses operands that are joined by `symbol` (`&&` or `||`) into one node. A single operand is returned as it is.
    fn parse_chain(
        &mut self,
        symbol: &str,
        parse_operand: fn(&mut Self) -> ParseResult,
        make_kind: fn(Vec<Node>) -> Kind,
    ) -> ParseResult {
        let first = parse_operand(self)?;
        if !self.is_next(symbol) {
            return Ok(first);
        }
        let mut terms = vec![first];
        while self.eat(symbol) {
            terms.push(parse_operand(self)?);
        }
        Ok(Node {
            depth: self.node_depth(&terms)?,
            kind: make_kind(terms),
        })
    }

    fn parse_relation(&mut self) -> ParseResult {
        const RELATIONS: [(&str, Operator); 6] = [
            ("==", Operator::Equal),
            ("!=", Operator::NotEqual),
            ("<=", Operator::LessEqual),
            (">=", Operator::GreaterEqual),
            ("<", Operator::Less),
            (">", Operator::Greater),
        ];
        let mut left = self.parse_sum()?;
        loop {
            let operator = match self.peek() {
                lexer::Kind::Ident(name) if name.as_ref() == "in" => Some(Operator::In),
                lexer::Kind::Symbol(mark) => RELATIONS
                    .iter()
                    .find(|(symbol, _)| symbol == mark)
                    .map(|(_, operator)| *operator),
                _ => None,
            };
            let Some(operator) = operator else {
                return Ok(left);
            };
            self.position += 1;
            let right = self.parse_sum()?;
            left = self.binary_node(operator, left, right)?;
        }
    }

    fn parse_sum(&mut self) -> ParseResult {
        let mut left = self.parse_product()?;
        loop {
            let operator = if self.eat("+") {
                Operator::Add
            } else if self.eat("-") {
                Operator::Subtract
            } else {
                return Ok(left);
            };
            let right = self.parse_product()?;
            left = self.binary_node(operator, left, right)?;
        }
    }

    fn parse_product(&mut self) -> ParseResult {
        let mut left = self.parse_unary()?;
        loop {
            let operator = if self.eat("*") {
                Operator::Multiply
            } else if self.eat("/") {
                Operator::Divide
            } else if self.eat("%") {
                Operator::Modulo
            } else {
                return Ok(left);
            };
            let right = self.parse_unary()?;
            left = self.binary_node(operator, left, right)?;
        }
    }

    fn binary_node(&self, operator: Operator, left: Node, right: Node) -> ParseResult {
        let pair = [left, right];
        Ok(Node {
            depth: self.node_depth(&pair)?,
            kind: Kind::Binary(operator, Box::new(pair)),
        })
    }

    /// Parses an operand with any number of `!`, or of `-`, before it.
    fn parse_unary(&mut self) -> ParseResult {
        let symbol = if self.is_next("!") { "!" } else { "-" };
        let mut repeats = 0_usize;
        while self.is_next(symbol) {
            // A minus before a number is parsed with the literal, because 2^63 without its sign doesn't fit an `i64`.
            if symbol == "-"
                && matches!(
                    self.peek_at(1),
                    lexer::Kind::Int { .. } | lexer::Kind::Double(_)
                )
            {
                break;
            }
            self.position += 1;
            repeats += 1;
        }
        let mut node = self.parse_member()?;
        // Repeated operators are reduced to one or two, never to none, because `!!x` still checks the type of `x`.
        for _ in 0..(if repeats > 2 {
            2 - repeats % 2
        } else {
            repeats
        }) {
            let depth = self.node_depth([&node])?;
            let operand = Box::new(node);
            let kind = if symbol == "!" {
                Kind::Not(operand)
            } else {
                Kind::Negate(operand)
            };
            node = Node { depth, kind };
        }
        Ok(node)
    }
}
