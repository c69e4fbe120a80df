// Package vm is an interpreter of Lua 5.1 that accounts for all time and memory that a program
// uses. It has the language only; package lib has the libraries.
//
// # The life of a program
//
// Compile reads the text once and builds a tree of Go closures, one for each expression and
// statement. The resulting Program is immutable, and any number of machines may run it at once.
// Machine.Run gives the caller a State, which is the stack of one Lua thread. Functions, arguments,
// local variables and results are all on that stack.
//
// # Errors
//
// A Lua error is a panic that State.Protect recovers. State.Abort is a panic that only Machine.Run
// recovers, so neither pcall nor a coroutine can catch it.
//
// # Accounting
//
// Two rules hold for this package and for every Native function:
//
//   - Work that grows with its input calls State.Spend first. Every few thousand steps the machine
//     asks its Meter whether the run may continue.
//   - An allocation calls State.Alloc first, and a value stays on the stack for as long as Go code
//     holds it across other allocations. When enough has been allocated, the machine measures what
//     the stacks still reach, and asks the Meter for that amount. Garbage does not count.
//
// A Machine belongs to one goroutine at a time.
package vm
