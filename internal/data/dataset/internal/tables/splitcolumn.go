package tables

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// A split column names the split of each row. It holds either words such as train and test, or is a flag such as
// is_test.

var (
	// splitName matches a name that leaves no doubt that the column names splits.
	splitName = regexp.MustCompile(`(?i)^((data|dataset|train[_ .-]?test)[_ .-]?)?split$`)
	// flagName matches the name of a split column that is a flag. The first group is the prefix "is". Without it, the flag
	// may mean something else, such as job training, and is obeyed only on request. The second group is not empty if the
	// flag marks the test rows.
	flagName = regexp.MustCompile(`(?i)^(is[_ .-]?)?(?:train|training|(test))$`)
)

// markReader interprets the values of one split column, and remembers the result for each distinct value.
type markReader struct {
	at    int
	roles map[string]partition.Role
}

// read returns the split that the column names for the current row. A row without a value counts as a training row. ok
// is false if the value is not the name of a split.
func (m *markReader) read(rows *tablefile.Rows) (role partition.Role, ok bool) {
	if isMissing(rows, m.at, core.ColCategory) {
		return partition.InTraining, true
	}
	value := rows.Field(m.at)
	if role, ok = m.roles[value]; ok {
		return role, true
	}

	if role, ok = roleOf(rows.Names[m.at], value); ok {
		if m.roles == nil {
			m.roles = map[string]partition.Role{}
		}
		m.roles[strings.Clone(value)] = role
	}
	return role, ok
}

// roleOf returns the split that a value of the named column stands for.
func roleOf(column, value string) (role partition.Role, ok bool) {
	if match := flagName.FindStringSubmatch(column); match != nil {
		yes := slices.Contains([]string{"1", "1.0", "true", "t", "yes", "y"}, unicode15.ToLower(value))
		no := slices.Contains([]string{"0", "0.0", "false", "f", "no", "n"}, unicode15.ToLower(value))
		switch marksTest := match[2] != ""; {
		case yes && marksTest, no && !marksTest:
			return partition.InTest, true
		case yes, no:
			return partition.InTraining, true
		}
	}

	// COCO has a split called "restval", which is conventionally trained on.
	if value == "restval" {
		return partition.InTraining, true
	}
	switch inventory.ExactSplitOf(withoutVisibility(value)) {
	case inventory.Train:
		return partition.InTraining, true
	case inventory.Validation:
		return partition.InValidation, true
	case inventory.Test:
		return partition.InTest, true
	}
	return partition.InTraining, false
}

// withoutVisibility removes the prefixes of PublicTest and PrivateTest, into which competitions divide their test rows.
func withoutVisibility(value string) string {
	return strings.TrimPrefix(strings.TrimPrefix(value, "Public"), "Private")
}

// isEvident reports whether a column whose values all name splits cannot be an ordinary category instead, such as one
// with "Strength Training" and "Fitness Test". Either its name says that it marks splits, or its values are bare words
// with one spelling for each split.
func isEvident(column string, roles map[string]partition.Role) bool {
	if match := flagName.FindStringSubmatch(column); splitName.MatchString(column) || match != nil && match[1] != "" {
		return true
	}

	spellings := map[partition.Role]string{}
	for value, role := range roles {
		if value == "restval" {
			continue
		}
		word := withoutVisibility(value)
		if !inventory.IsSplitWord(word) || cmp.Or(spellings[role], word) != word {
			return false
		}
		spellings[role] = word
	}
	return true
}

// marker assigns rows to the splits that the job's split column names.
type marker struct {
	*core.Holdout
	reader *markReader // nil until the first row has been read
}

// place puts the current row into the split that it is marked for, and reports whether it did. The other rows remain
// available for training and for random splits.
func (m *marker) place(plan *partition.Plan, rows *tablefile.Rows) (bool, error) {
	if m.Column == "" {
		return false, nil
	}
	if m.reader == nil {
		at, err := rows.FindFor(m.ColumnField(), []string{m.Column})
		if err != nil {
			return false, err
		}
		m.reader = &markReader{at: at[0]}
	}

	byColumn := func(f core.Files) bool { return f.Column != "" && !core.Drawn(f) }
	switch role, ok := m.reader.read(rows); {
	case !ok:
		return false, &core.Error{Path: m.ColumnField(), File: rows.Source.Name, Line: rows.Line, Msg: fmt.Sprintf(
			"column %q has the value %q, which is not the name of a split; write train, validation or test, or remove such rows. "+
				"To draw the test rows at random instead, use %s", m.Column, rows.Field(m.reader.at), remedy.Set("data.test", map[string]float64{"fraction": 0.2}))}
	case role == partition.InTest && !byColumn(m.Test):
		plan.Place(rows.Number, partition.Unused)
	case role == partition.InTest, role == partition.InValidation && byColumn(m.Validation):
		plan.Place(rows.Number, role)
	default:
		return false, nil
	}
	return true, nil
}

// SplitColumn describes a column that names the split of each row.
type SplitColumn struct {
	Name             string // "" if the table has no such column
	Test, Validation int    // the numbers of rows that are marked for these splits
}

// FindSplitColumn returns the first column in which every value is evidently the name of a split, and which marks both
// training rows and held-out rows. All values must qualify, because "train" means something else next to "bus".
//
// A column that is named like "split" leaves no such doubt, so it may have other values too. The job then fails at the
// first of them, because only the user knows whether a row that is marked "holdout" or "extra" may be trained on.
func FindSplitColumn(ctx context.Context, o *CSV, e *core.Env, whole core.Split) (SplitColumn, error) {
	type candidate struct {
		markReader
		name       string
		namedSplit bool
		sizes      partition.Sizes
	}

	var candidates []*candidate
	err := csvSource{WithDefaults(o), e, whole}.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if candidates == nil {
			for at, name := range rows.Names {
				if name != "" && !IsTarget(o, name) {
					candidates = append(candidates, &candidate{markReader: markReader{at: at}, name: name, namedSplit: splitName.MatchString(name)})
				}
			}
		}

		candidates = slices.DeleteFunc(candidates, func(c *candidate) bool {
			role, ok := c.read(rows)
			if ok && !isMissing(rows, c.at, core.ColCategory) {
				c.sizes[role]++
			}
			return !ok && !c.namedSplit
		})
		if len(candidates) == 0 {
			return io.EOF
		}
		return nil
	})

	for _, c := range candidates {
		test, validation := c.sizes[partition.InTest], c.sizes[partition.InValidation]
		if c.sizes[partition.InTraining] > 0 && test+validation > 0 && isEvident(c.name, c.roles) {
			return SplitColumn{Name: c.name, Test: test, Validation: validation}, err
		}
	}
	return SplitColumn{}, err
}
