package resp

import (
	"math/big"
	"strconv"

	"kvstore/storage/pieces"
)

// The functions below append replies that differ between RESP2 and RESP3; proto is 2 or 3. Package
// redcon has the replies that are the same in both.

// AppendNull appends a null value.
func AppendNull(out []byte, proto uint8) []byte {
	if proto >= 3 {
		return append(out, "_\r\n"...)
	}
	return append(out, "$-1\r\n"...)
}

// AppendNullArray appends a null array. RESP2 distinguishes it from a null value.
func AppendNullArray(out []byte, proto uint8) []byte {
	if proto >= 3 {
		return append(out, "_\r\n"...)
	}
	return append(out, "*-1\r\n"...)
}

// AppendMapHeader begins a map of n pairs. In RESP2 it is an array of 2n elements.
func AppendMapHeader(out []byte, proto uint8, n int) []byte {
	if proto >= 3 {
		return appendHeader(out, '%', n)
	}
	return appendHeader(out, '*', 2*n)
}

// AppendSetHeader begins a set of n elements. In RESP2 it is an array.
func AppendSetHeader(out []byte, proto uint8, n int) []byte {
	if proto >= 3 {
		return appendHeader(out, '~', n)
	}
	return appendHeader(out, '*', n)
}

// AppendPushHeader begins an out-of-band message of n elements. In RESP2 it is an array.
func AppendPushHeader(out []byte, proto uint8, n int) []byte {
	if proto >= 3 {
		return appendHeader(out, '>', n)
	}
	return appendHeader(out, '*', n)
}

// AppendBool appends a boolean: #t or #f, and in RESP2 the integer 1 or 0.
func AppendBool(out []byte, proto uint8, b bool) []byte {
	switch {
	case proto >= 3 && b:
		return append(out, "#t\r\n"...)
	case proto >= 3:
		return append(out, "#f\r\n"...)
	case b:
		return append(out, ":1\r\n"...)
	}
	return append(out, ":0\r\n"...)
}

// AppendDouble appends f in the format of FormatDouble. In RESP2 it is a bulk string.
func AppendDouble(out []byte, proto uint8, f float64) []byte {
	var room [32]byte
	return appendDoubleText(out, proto, FormatDouble(room[:0], f))
}

// AppendLongDouble is AppendDouble in the format of FormatLongDouble.
func AppendLongDouble(out []byte, proto uint8, x *big.Float) []byte {
	return appendDoubleText(out, proto, FormatLongDouble(nil, x))
}

func appendDoubleText(out []byte, proto uint8, text []byte) []byte {
	if proto >= 3 {
		out = append(out, ',')
	} else {
		out = appendHeader(out, '$', len(text))
	}
	out = append(out, text...)
	return append(out, '\r', '\n')
}

// AppendVerbatim appends human-readable text. format is "txt" or "mkd"; RESP2 omits it.
func AppendVerbatim(out []byte, proto uint8, format, text string) []byte {
	if proto >= 3 {
		out = appendHeader(out, '=', len(text)+4)
		out = append(out, format...)
		out = append(out, ':')
	} else {
		out = appendHeader(out, '$', len(text))
	}
	out = append(out, text...)
	return append(out, '\r', '\n')
}

// AppendBulk appends a bulk string. Unlike redcon's function it suits long values.
func AppendBulk(out, b []byte) []byte {
	out = pieces.Append(appendHeader(out, '$', len(b)), b)
	return append(out, '\r', '\n')
}

// AppendBulkArray appends an array of bulk strings.
func AppendBulkArray(out []byte, items ...string) []byte {
	out = appendHeader(out, '*', len(items))
	for _, item := range items {
		out = appendHeader(out, '$', len(item))
		out = append(out, item...)
		out = append(out, '\r', '\n')
	}
	return out
}

func appendHeader(out []byte, kind byte, n int) []byte {
	out = append(out, kind)
	out = strconv.AppendInt(out, int64(n), 10)
	return append(out, '\r', '\n')
}
