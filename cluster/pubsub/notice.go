package pubsub

import "encoding/binary"

// notice is the method of a wire.Notice. The ID of the message is its offset in the stream; each
// message takes up its body and messageSize. Below, numbers are uvarints, and names have their
// length in front unless they come last.
type notice uint8

const (
	noticeBegin    notice = 1  // the stream begins anew at this offset: Hub.started ‖ from protocol 14 on, stream.met or stillMeets
	noticeSnapshot notice = 2  // the sender's whole interest; see topic.appendInterest
	noticeInterest notice = 3  // its interest in one topic
	noticeProbe    notice = 4  // asks for noticeAck
	noticeMessage  notice = 5  // kind ‖ channel ‖ payload
	noticeChanged  notice = 6  // the receiver's client that wrote ‖ its forwarded request ‖ key
	noticeRead     notice = 7  // the receiver's client that read in a transaction ‖ key
	noticeStored   notice = 8  // a Queue whose key was written
	noticePart     notice = 9  // bytes that precede the body of the next notice
	noticeAck      notice = 10 // outside of the stream: the receiver's stream has arrived up to ID; from protocol 14 on, Hub.quiet
	noticeRestart  notice = 11 // outside of the stream: the receiver's stream has to begin anew
	noticeDeposit  notice = 12 // its number ‖ its data, or nothing to withdraw it
	noticeNumbered notice = 13 // the number of an Envelope (8) ‖ the body of a noticeMessage

	noticeRedirected notice = 14 // the receiver's client ‖ an invalidation for it
	noticeNoListener notice = 15 // the sender's client that a noticeRedirected has not found

	// From protocol 14 on:
	noticeLastMessages notice = 16 // follows noticeBegin: (kind ‖ name ‖ the offset after its last message) for topics of the receiver
	noticePassOn       notice = 17 // outside of the stream: a notice for a further node; see detourHead
	noticePassed       notice = 18 // likewise, from a further node
	noticeReported     notice = 19 // the body of Hub.TellReported
)

func appendField(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
