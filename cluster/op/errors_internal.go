package op

import (
	"bytes"
	"errors"

	"kvstore/storage/invariant"
)

type internalError struct{ error }

// internalMark precedes an internal error in a reply. Only a text survives messages and scripts.
const internalMark = "internal error of kvstore: "

// Internal returns an error that steers a request on its way, and that no client may get.
func Internal(text string) error { return &internalError{errors.New(text)} }

// IsInternal reports whether an error is a result of Internal itself.
func IsInternal(err error) bool {
	_, is := err.(*internalError)
	return is
}

// TextOf returns the text of an error that ends a request.
func TextOf(err error) string {
	if _, is := errors.AsType[*internalError](err); is {
		return internalMark + err.Error()
	}
	return err.Error()
}

// Unmarked returns a result of TextOf as the error itself has it.
func Unmarked(text []byte) []byte { return bytes.TrimPrefix(text, []byte(internalMark)) }

// CheckErrorReply stops the build with invariants if a client is about to get an internal error.
func CheckErrorReply(reply []byte) {
	if invariant.Enabled && bytes.Contains(reply, []byte(internalMark)) {
		panic("a client gets " + string(reply))
	}
}
