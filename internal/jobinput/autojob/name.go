package autojob

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

var notInName = regexp.MustCompile(`[^a-z0-9_-]+`)

// Unnamed is the job name that is used if the file name has no letters or digits, as with *.csv.
const Unnamed = "model"

// JobName turns the name of a file or folder into a valid name of a job.
func JobName(path string) string {
	name, _, _ := strings.Cut(unicode15.ToLower(filepath.Base(path)), ".")
	name = strings.Trim(notInName.ReplaceAllString(name, "-"), "-_")
	return cmp.Or(name[:min(len(name), 63)], Unnamed)
}
