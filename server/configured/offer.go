package configured

import (
	"fmt"
	"strings"

	"kvstore/server/acl"
)

// Clients change their password while the nodes do, so all nodes accept a new one from the first edit on. Until a
// majority has it, it is only an offer: a memo that changes no user. It ends with any change of the default user, and
// when no voter configures it any more.

// offerName names the memo: the version of the default user ‖ " " ‖ acl.Hashes.
const offerName = "offer"

func (o *Options) offerPrefix() string { return fmt.Sprint(o.versionOfUser(acl.Default), " ") }

// offered returns the passwords of the offer, if there is one.
func (o *Options) offered() acl.Hashes {
	if memo := o.Settings.Memo(offerName); memo != "" {
		if hashes, isValid := strings.CutPrefix(memo, o.offerPrefix()); isValid {
			return acl.Hashes(hashes)
		}
	}
	return ""
}

// reviewOffer begins or ends the offer after the verdict on this node's password.
func (r *round) reviewOffer(e entry, v verdict) {
	switch offered := string(r.o.offered()); {
	case v == propose && r.o.Users.Accepts(acl.Hashes(e.value)): // otherwise a command has revoked it
		r.after[offerName] = r.o.offerPrefix() + e.value
	case offered == "" || r.count(passwordName, offered).agreed > 0:
	case offered == r.memory.Values[passwordName] || r.Silent == 0:
		r.after[offerName] = ""
	}
}
