// Package document reads and edits JSON documents. It knows neither keys nor commands.
//
// # Compact text
//
// Parse checks a text once, and makes it compact: no spaces, one spelling for each string and number, and each
// name once in its object. Members keep their order. Integers keep 64 bits, and 1.0 stays a float. All other
// functions take only compact text. They build no tree: a value is a range of bytes (Node), and a change
// replaces some ranges (Edit).
//
// # Paths
//
// A path that begins with $ is JSONPath (RFC 9535), with the additions that clients of Redis use: a dot before a
// bracket, more characters in a name after a dot, and the operator =~. Comparisons and indexes follow Redis where it
// differs from the RFC. Any other path is dotted: it has the same syntax without the $.
//
// # Limits and errors
//
// Everything runs within a Work, which counts steps and reserves memory. Its methods return no error. They abort
// the function given to Try, which returns an Error.
//
// # In a node
//
// A document is the only element of a collection, so the later of two concurrent writes shows whole. Rejected:
// an element for each member. A DEL beside an edit would leave a fragment, and two writes of the root would mix.
package document
