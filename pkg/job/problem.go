package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// Problem is one error in a job file.
type Problem struct {
	File string `json:"file"`           // the name of the file, as the user gave it
	Line int    `json:"line,omitempty"` // counted from 1; 0 if an override caused the problem
	// Column is counted in characters, starting at 1. It is 0 if an override caused the problem.
	Column  int    `json:"column,omitempty"`
	Set     string `json:"set,omitempty"` // the override that caused the problem, "path=value"
	Message string `json:"message"`       // Message describes the error, what was expected, and the closest valid spelling.
	// Source is the text of the offending line. It is empty if an override caused the problem.
	Source string `json:"source,omitempty"`
	// Finding describes the problem in structured form: the field concerned, the kind of problem and the suggested fix,
	// where these are known. It exists for lockstep's own commands. Its type is internal and may change.
	Finding finding.Finding `json:"-"`
}

// String formats the problem as "job.yaml:12:7: message", followed by the source line with a caret under the column. A
// problem in an override is formatted as "--set path=value: message".
func (p Problem) String() string {
	if p.Set != "" {
		return fmt.Sprintf("--set %s: %s", p.Set, p.Message)
	}
	head := fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Column, p.Message)
	if strings.TrimSpace(p.Source) == "" {
		return head
	}
	number := fmt.Sprintf("%4d", p.Line)
	source, column := excerpt(p.Source, p.Column)
	return fmt.Sprintf("%s\n%s | %s\n%*s | %s^", head, number, source, len(number), "", indent(source, column))
}

// excerpt shortens a long line to the text around the given column. It returns that text and the column's position
// within it.
func excerpt(line string, column int) (string, int) {
	const radius = 120
	r := []rune(line)
	if end := max(column, 0) + radius; end < len(r) {
		r = append(r[:end], '…')
	}
	if start := min(column, len(r)) - radius; start > 1 {
		return "…" + string(r[start:]), column - start + 1
	}
	return string(r), column
}

// indent returns the whitespace that aligns a caret with the given column of source. Tabs in source are kept as tabs,
// so the caret lines up at any tab width.
func indent(source string, column int) string {
	var b strings.Builder
	for _, r := range source {
		column--
		if column <= 0 {
			break
		}
		if r != '\t' {
			r = ' '
		}
		b.WriteRune(r)
	}
	return b.String() + strings.Repeat(" ", max(column-1, 0))
}

// Problems lists all errors in a job file, in the order of the file. Callers show them to
// the user and do not start the job.
type Problems []Problem

// Error lists the problems, one after another.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// problems collects the errors in one file.
type problems struct {
	file  string
	lines []string
	list  Problems
	more  int // the number of problems that were only counted, because maxProblems were already listed
}

// maxProblems is the number of problems that are listed; further ones are counted.
const maxProblems = 100

func newProblems(file string, text []byte) *problems {
	return &problems{file: file, lines: strings.Split(string(text), "\n")}
}

func (ps *problems) add(at place, format string, args ...any) {
	ps.addFinding(at, finding.Finding{}, fmt.Sprintf(format, args...))
}

func (ps *problems) addFinding(at place, f finding.Finding, message string) {
	p := Problem{File: ps.file, Line: at.line, Column: at.column, Message: message, Finding: f}
	if at.set != "" {
		p.Set, p.Line, p.Column = at.set, 0, 0
	} else if !at.whole && at.line >= 1 && at.line <= len(ps.lines) && len(ps.lines[at.line-1]) <= maxBytes {
		p.Source = ps.lines[at.line-1]
	}
	switch {
	case slices.Contains(ps.list, p):
	case len(ps.list) == maxProblems:
		ps.more++
	default:
		ps.list = append(ps.list, p)
	}
}

// err returns the collected problems as an error, or nil if there are none. They are sorted by their position in the
// job file, and problems in overrides come last.
func (ps *problems) err() error {
	if len(ps.list) == 0 {
		return nil
	}
	slices.SortStableFunc(ps.list, func(a, b Problem) int {
		if a.Set == "" != (b.Set == "") {
			return cmp.Compare(len(a.Set), len(b.Set))
		}
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	if ps.more > 0 {
		return append(ps.list, Problem{File: ps.file, Line: len(ps.lines), Column: 1, Message: fmt.Sprintf("and %d more problems", ps.more)})
	}
	return ps.list
}
