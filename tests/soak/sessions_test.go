package soak

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"
)

const (
	sessionSize = 2000
	// clockMargin is how far the clock of a node may differ from that of the test.
	clockMargin = 50 * time.Millisecond
)

// session is the model of one key. After a logout its deadline is zero.
type session struct {
	key, value string
	deadline   time.Time
}

// sessions has users who log in, come back, and log out or stay away. Each login has a new key, so
// that what a key leaves behind adds up.
type sessions struct {
	*client
	life   time.Duration
	users  []session
	writes int
}

func (s *sessions) step() {
	user := &s.users[rand.N(len(s.users))]
	switch alive := s.visit(user); {
	case !alive:
		user.key = "session:" + strconv.Itoa(s.writes)
		s.renew(user)
	case rand.N(10) == 0:
		user.deadline = time.Time{}
		s.write(user, "DEL", user.key)
	case rand.N(2) == 0:
		s.renew(user)
	}
}

func (s *sessions) renew(user *session) {
	s.writes++
	user.value, user.deadline = payload(s.writes, sessionSize), time.Now().Add(s.life)
	s.write(user, "SET", user.key, user.value, "PXAT", strconv.FormatInt(user.deadline.UnixMilli(), 10))
}

// write gives the key up if the outcome is unknown. Its deadline removes it.
func (s *sessions) write(user *session, args ...string) {
	if _, ok := s.do(args...); !ok {
		*user = session{}
	}
}

// visit compares a session with the model, and reports whether it exists.
func (s *sessions) visit(user *session) bool {
	if user.key == "" {
		return false
	}
	asked := time.Now()
	got, ok := s.do("GET", user.key)
	switch {
	case !ok:
	case got.Nil && time.Until(user.deadline) > clockMargin:
		s.check(fmt.Errorf("%s is gone %v before its deadline", user.key, time.Until(user.deadline)))
	case got.Nil:
	case asked.Sub(user.deadline) > clockMargin:
		s.check(fmt.Errorf("%s exists after its end at %v", user.key, user.deadline))
	case got.Text != user.value:
		s.check(fmt.Errorf("%s is %.20q, want %.20q", user.key, got.Text, user.value))
	}
	return ok && !got.Nil
}

func (s *sessions) finish() {
	for i := range s.users {
		s.visit(&s.users[i])
	}
}
