package model

import (
	"slices"
	"strings"
)

// StopAt makes the text end just before the first occurrence of any of the stop strings. A stop string may span several
// tokens, so Next withholds text that could be the start of one. Empty strings are ignored. Call StopAt before the
// first call of Next.
func (c *Continuation) StopAt(stops ...string) {
	c.source.stops = stopper{stops: slices.DeleteFunc(slices.Clone(stops), func(stop string) bool { return stop == "" })}
}

// stopper cuts a stream of text off before the first stop string.
type stopper struct {
	stops []string
	held  string // held is the withheld end of the text, which may be the start of a stop string.
}

// add appends generated text to the stream, and returns the new text that is certain to precede any stop string. The
// second result reports whether a stop string was found. The flag marks the last piece of text, after which nothing is
// withheld.
func (s *stopper) add(text string, last bool) (known string, stopped bool) {
	text = s.held + text
	end := len(text)
	for _, stop := range s.stops {
		if at := strings.Index(text, stop); at >= 0 {
			end, stopped = min(end, at), true
		}
	}
	for at := 0; at < end && !stopped && !last; at++ {
		if slices.ContainsFunc(s.stops, func(stop string) bool { return strings.HasPrefix(stop, text[at:]) }) {
			end = at
		}
	}
	s.held = text[end:]
	return text[:end], stopped
}
