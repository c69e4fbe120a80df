package rdb

import (
	"bytes"
	"errors"

	"kvstore/cluster/types/document"
)

// JSON is the type of a document. Its element is the compact text.
const JSON = 0x200 | Module

// ErrDocument is the Refusal of a document that kvstore cannot parse.
var ErrDocument = errors.New("JSON documents that are invalid, larger than 16 MiB or deeper than 128 levels")

// ErrRounded is the Loss of a document of Valkey, which keeps the text of each number.
var ErrRounded = errors.New("JSON documents with a number that is rounded to 64 bits")

func documentFromText(stored []byte) Element {
	e := parseDocument((*document.Work).Parse, stored)
	if e.Refusal == nil && !bytes.Equal(e.Text, stored) && document.Rounds(stored) {
		e.Loss = ErrRounded
	}
	return e
}

func documentFromCBOR(stored []byte) Element {
	return parseDocument((*document.Work).ParseCBOR, stored)
}

func parseDocument(parse func(*document.Work, []byte) []byte, stored []byte) (e Element) {
	if document.Try(func() { e.Text = parse(new(document.Work), stored) }) != nil {
		return Element{Refusal: ErrDocument}
	}
	return e
}
