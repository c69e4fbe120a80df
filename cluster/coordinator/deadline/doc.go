// Package deadline says how much time a request has.
package deadline
