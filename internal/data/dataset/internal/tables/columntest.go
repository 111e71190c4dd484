package tables

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
)

// ReviewColumns tests a table's columns against its targets in one pass over the training rows, and updates the types
// and warnings in the table's profile t. It looks for identifiers that predict a target, inputs that leak a target, and
// inputs that a network would only memorize. Call IgnorePaths and WarnOfImageIDs first.
//
// If keepsPhrases is true, a column of short phrases becomes text if its words recur across rows, even if it does not
// predict a target.
func ReviewColumns(ctx context.Context, given CSV, e *core.Env, train core.Split, t *profile.Table, keepsPhrases bool) error {
	if !hasTarget(t) {
		return nil
	}
	s := csvSource{WithDefaults(Typed(given, t)), e, train}
	candidates := candidatesOf(&given, t)
	for _, c := range candidates {
		c.paths = hasPaths(c.Column)
	}
	candidates, err := s.preview(ctx, t, candidates)
	if err != nil {
		return err
	}
	// There are no identifiers or leaks to test, and the table is too large for the in-memory test of memorized inputs.
	// Returning now saves two passes over the file.
	if len(candidates) == 0 && !hasLeak(t) && spareCells(t) < 0 {
		return nil
	}

	identifiers := newIdentifierTest(s.opts, t, candidates)
	identifiers.keepsPhrases = keepsPhrases
	noise := newNoiseTest(s.opts, t, suspectsOf(&given, t))
	leaks := newLeakTest(s.opts, namesOf(t))
	for _, c := range candidates {
		// Test ignored columns for leaks too, because the identifier test may turn them into text inputs.
		if c.Type == core.ColIgnore {
			leaks.types[c.at] = core.ColText
		}
	}
	err = s.scanTraining(ctx, t, func(rows *tablefile.Rows) {
		missing := func(c leak.Column) bool { return isMissing(rows, c.At, c.Type) }
		if given.Missing == "drop" && slices.ContainsFunc(leaks.inputs, missing) {
			return
		}
		identifiers.add(rows)
		noise.add(rows)
		leaks.add(rows)
	})
	if err != nil {
		return err
	}

	if err := identifiers.report(ctx, given, s, t); err != nil {
		return err
	}
	leaks.report(t, WithDefaults(Typed(given, t)))
	if hasLeak(t) { // Skip the test for useless columns. When one column leaks the target, all others appear useless.
		return ctx.Err()
	}

	phrases := noise.report(ctx, t, keepsPhrases)
	err = csvSource{WithDefaults(new(Sniffing(given))), e, train}.retype(ctx, t, phrases, "short phrases")
	return cmp.Or(err, ctx.Err())
}

func namesOf(t *profile.Table) (names []string) {
	for _, c := range t.Columns {
		names = append(names, c.Name)
	}
	return names
}

var (
	// pathShape matches a file path that starts at a root directory or ends in a file name with an extension.
	pathShape = regexp.MustCompile(`^([A-Za-z]:|\.{0,2}|~)[/\\]+[^/\\]+[/\\]|[/\\][^/\\]+\.[A-Za-z][A-Za-z0-9]{0,7}$`)
	// quotedPath matches text that is more than a path: a sentence that contains a path or URL, or several lines.
	quotedPath = regexp.MustCompile(`\s(\w+:)?[/\\]|\n`)
)

// hasPaths reports whether at least 90% of a column's example values are file paths.
func hasPaths(c profile.Column) bool {
	paths := 0
	for _, e := range c.Examples {
		if pathShape.MatchString(e.Value) && !quotedPath.MatchString(e.Value) {
			paths++
		}
	}
	return paths > 0 && 10*paths >= 9*len(c.Examples)
}

// IgnorePaths marks a column as ignored if type inference took it for text although it holds file paths. The folder
// names in training paths often reveal the class, whereas the paths of new files do not.
func IgnorePaths(given *CSV, t *profile.Table) {
	if !hasTarget(t) {
		return
	}

	for at := range t.Columns {
		c := &t.Columns[at]
		if c.Type == core.ColText && isInferredInput(given, c.Name) && hasPaths(*c) {
			c.Type, c.Reason = core.ColIgnore, "identifier: paths of files"
		}
	}
}

func hasTarget(t *profile.Table) bool {
	return slices.ContainsFunc(t.Columns, func(c profile.Column) bool { return c.Task != "" })
}

// isInferredInput reports whether the job leaves the named column to type inference: it lists no inputs, gives the
// column no type, and uses it neither as a target nor as a mask.
func isInferredInput(given *CSV, name string) bool {
	return len(given.Inputs) == 0 && given.Columns[name] == "" && !IsTarget(given, name) && !given.isMask(name)
}
