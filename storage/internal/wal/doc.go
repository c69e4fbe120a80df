// Package wal implements the record log of the engine. It is used for the write-ahead log of
// operations and for the manifest, which is a log of edits.
//
// A log is one file. One Writer appends to it, and a Reader reads it once, when the engine opens.
// The file is a header followed by records:
//
//	header, 32 bytes
//	  0  magic     8 bytes, "kvlog\x00\x00" and the format version
//	  8  number    8 bytes, the log's number; every record's tag is derived from it
//	 16  zero     12 bytes
//	 28  checksum  4 bytes, CRC-32C of the first 28
//
//	record, 32 bytes and the payload
//	  0  checksum  4 bytes, CRC-32C of everything from the tag to the payload's end
//	  4  tag       4 bytes, derived from the log's number, to find records after damage
//	  8  length    4 bytes, of the payload
//	 12  format    1 byte, of the payload; then 3 zero bytes
//	 16  first     8 bytes, sequence number of the payload's first operation
//	 24  durable   8 bytes, the last sequence number known to be durable at the time of the write
//	 32  payload
//
// All integers are little endian. For example, the operation "set a = b" has the payload 01 01 01
// 61 62 (see op.go). Its record with sequence number 7 in format 1, written when 5 was the last
// durable number, is:
//
//	crc.....  tag.....  05000000  01000000  0700000000000000  0500000000000000  0101016162
//
// Zeros may follow the last record. Writer.Extend moves the end of the file ahead in steps, so that
// a sync after a record has no metadata to write. Zeros up to the end of the file end the log.
// Closing the Writer truncates them.
//
// # Torn and damaged
//
// A killed process leaves intact records and at most one truncated record at the end. A loss of
// power leaves more kinds of tail, because a device writes the sectors of a sync in any order:
// unwritten sectors read as zero while later ones are present. Such a torn tail must not keep the
// engine from opening, because none of its operations was acknowledged as durable. All other
// damage is a loss, and is reported as an error that names the file.
//
// One rule of shape tells the two apart: the first damaged record is torn only if the end of the
// file cuts it short, or if one of its sectors is unwritten. A lost sector of a durable record has
// that shape too. The durable fields of later records expose it, and so does the caller's own
// knowledge; see Tail.Torn.
package wal
