// Package console describes the whole cluster to an operator: as a web page, and as the Overview
// that the page and kvstore status show.
//
// # The life of an overview
//
// Each node runs a Monitor. Twice a second it takes a Sample of its own node, derives rates and
// findings from the samples of the last minute, and records changes as events. The result is the
// node's Vitals. While nobody watches, it takes a sample every two seconds, and sends no message.
//
// Monitor.Overview asks the other members for their vitals, and combines them with this node's View
// of the members. Each member has at most one open request, however many pages are open. A member
// that does not answer delays one overview, and is then shown without figures.
//
// # What the figures may claim
//
// A command with an error reply counts as an error, and never as a request. Only the rates of hot
// keys include refused requests, and the page says so while there are any. A total that lacks a
// member names that member, also if its release does not report the figure.
//
// # Words
//
// Conditions is the one list of what can be wrong. The page, kvstore status and deploy/alerts.yml
// use its titles and guides. During an outage, Overview.Outlook comes before them.
//
// # The page
//
// The directory page has plain ES modules without a build step. They send only GET requests. They
// create text nodes and never parse markup; the content security policy makes the browser enforce
// that.
//
// Any number of goroutines may use a Monitor.
package console
