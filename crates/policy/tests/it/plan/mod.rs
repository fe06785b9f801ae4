//! Plans: their exact shapes, their refusals, and their agreement with the interpreter.

mod agreement;
mod cases;
mod support;
