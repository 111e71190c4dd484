package service

import (
	"strings"
	"testing"
)

func TestOnlyWorkersHaveALowWeight(t *testing.T) {
	for _, c := range []struct {
		unit
		low bool
	}{{unit{}, true}, {unit{System: true}, true}, {unit{NormalPriority: true}, false}, {unit{Up: true}, false}} {
		if text, err := c.text(); err != nil || strings.Contains(string(text), "\nCPUWeight=10\n") != c.low {
			t.Errorf("%+v: %v\n%s", c, err, text)
		}
	}
}
