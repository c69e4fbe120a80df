// Package lib has the libraries that scripts find in Redis, apart from the table redis: the global
// functions, coroutine, string, table and math of Lua 5.1, and bit, cjson, cmsgpack and struct.
// Results and error messages are those of Redis. No function reaches files, the network or the
// process.
//
// Every function follows the accounting rules of package vm, and bounds its recursion.
package lib
