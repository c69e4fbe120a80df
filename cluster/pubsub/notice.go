package pubsub

import "encoding/binary"

// notice is the method of a wire.Notice. The ID of the message is its offset in the stream; each
// message takes up its body and messageSize. Below, numbers are uvarints, and names have their
// length in front unless they come last.
type notice uint8

const (
	noticeBegin    notice = 1  // the stream begins anew at this offset: Hub.started ‖ stream.met or stillMeets ‖ the newest ordinal ‖ readsDates ‖ debt.inherited, unless that is 0
	noticeSnapshot notice = 2  // the sender's whole interest; see topic.appendInterest
	noticeInterest notice = 3  // its interest in one topic
	noticeProbe    notice = 4  // asks for noticeAck
	noticeMessage  notice = 5  // only within noticeKept: kind ‖ channel ‖ payload
	noticeChanged  notice = 6  // the receiver's client that wrote ‖ its forwarded request ‖ key
	noticeRead     notice = 7  // the receiver's client that read in a transaction ‖ key
	noticeStored   notice = 8  // a Queue whose key was written
	noticePart     notice = 9  // bytes that precede the body of the next notice
	noticeAck      notice = 10 // outside of the stream: the receiver's stream has arrived up to ID: an unused number ‖ the ordinal of the intake
	noticeRestart  notice = 11 // outside of the stream: the receiver's stream has to begin anew
	noticeDeposit  notice = 12 // its number ‖ its data, or nothing to withdraw it
	noticeNumbered notice = 13 // only within noticeKept: the number of an Envelope (8) ‖ the body of a noticeMessage

	noticeRedirected notice = 14 // the receiver's client ‖ an invalidation for it
	noticeNoListener notice = 15 // the sender's client that a noticeRedirected has not found

	// 16 belongs to old releases.

	noticePassOn   notice = 17 // outside of the stream: a notice for a further node; see detourHead
	noticePassed   notice = 18 // likewise, from a further node
	noticeReported notice = 19 // the body of Hub.TellReported

	noticeKept    notice = 20 // ordinal ‖ noticeMessage or noticeNumbered ‖ the body of that notice
	noticeOrdinal notice = 21 // the ordinal up to which the sender has no further message for the receiver
	noticeResume  notice = 22 // a number ‖ the receiver's Hub.started ‖ the ordinal of the sender's intake
	// that number ‖ the ordinal after which messages follow ‖ the age of the last lost one ‖ the age of
	// Hub.eventsGrew ‖ (kind ‖ name ‖ ordinal) for the receiver's topics that have lost one; see appendAge
	noticeResumed notice = 23

	// This replaces noticeKept, except for a node that is apart:
	noticeDated notice = 24 // the sender's uptime at the publication ‖ the age of the message ‖ the body of a noticeKept
)

func appendField(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
