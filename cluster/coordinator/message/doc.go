// Package message has what the layers of a request put into the messages of package wire: errors as statuses and
// texts, lists of entries, and the steps of transactions. It also says how much time a large message gets.
//
// The package has no state. The texts of its errors are part of the protocol.
package message
