package language

import (
	"bytes"
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// revise marks an example whose meaning depends on the version of data.rules, the rules for reading data. The caller
// passes whether the job's version has the newer behavior, and revise returns that value unchanged. If the job has the
// older behavior, revise also stores a description of the consequence in e.Outdated, for a warning.
func (e *example) revise(newer bool, consequence string) bool {
	e.Revised = true
	if !newer {
		e.Outdated = cmp.Or(e.Outdated, consequence)
	}
	return newer
}

// neededRules returns the version of data.rules that corrects an example which the job's version misreads.
func (e example) neededRules() rules.Version {
	if e.Padded {
		return rules.CleanedChats
	}
	return rules.ForeignChats
}

// useRules returns the advice to switch to a newer version of data.rules, for use in warnings and errors.
func useRules(version rules.Version) string {
	return remedy.SetInEdition("data.rules", int(version), 11)
}

// fromPython converts a string that holds a Python list literal to a JSON list. If it converts anything, it sets
// e.Novel, because earlier releases reject such records.
func (e *example) fromPython(v value) value {
	list := fromPython(v)
	e.Novel = e.Novel || !bytes.Equal(list, v)
	return list
}
