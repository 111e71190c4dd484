package cell

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// DefaultMissing are the words that mean missing in every column, unless the job says
// which do.
func DefaultMissing() []string { return []string{"", "NA", "NaN", "nan", "null"} }

// MissingNumber reports whether a field is one that programs and people write where a
// number is missing. In a column of words it may be a word.
func MissingNumber(field string) bool {
	if len(field) > 1 && field[1]-'0' <= 9 { // a negative number
		return false
	}
	switch unicode15.ToLower(field) {
	case "", "?", "-", "--", "n/a", "#n/a", "na", "<na>", "nan", "null", "none", "nil", "missing", "unknown":
		return true
	}
	return false
}

// IsZeroDash reports whether a field, with the space around it, is the padded dash that the Accounting
// format of spreadsheets writes for 0.
func IsZeroDash(field string) bool {
	return strings.HasPrefix(field, " - ") && strings.TrimSpace(field) == "-"
}

// NullOfSQL is NULL in the exports of MySQL and PostgreSQL.
const NullOfSQL = `\N`
