package rdb

import (
	"errors"

	"kvstore/cluster/types/document"
)

// JSON is the type of a document. Its element is the compact text.
const JSON = 0x200 | Module

// ErrDocument is the Refusal of a document that kvstore cannot parse.
var ErrDocument = errors.New("JSON documents that are invalid, larger than 16 MiB or deeper than 128 levels")

func documentFromText(stored []byte) ([]byte, error) {
	return parseDocument((*document.Work).Parse, stored)
}
func documentFromCBOR(stored []byte) ([]byte, error) {
	return parseDocument((*document.Work).ParseCBOR, stored)
}

func parseDocument(parse func(*document.Work, []byte) []byte, stored []byte) (text []byte, err error) {
	if document.Try(func() { text = parse(new(document.Work), stored) }) != nil {
		return nil, ErrDocument
	}
	return text, nil
}
