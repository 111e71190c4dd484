package dataset

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// splitOfFolder returns the field of the job for a folder that is named like a split, or "".
func splitOfFolder(name string) string {
	match := splitFolder.FindStringSubmatch(name)
	for i, field := range []string{"train", "test", "validation"} {
		if match != nil && match[i+1] != "" {
			return field
		}
	}
	return ""
}

// splitFolder matches train, seg_test, val2017, Training Set and the like.
var splitFolder = regexp.MustCompile(`(?i)^(?:\w+[_ -])?(?:(train(?:ing)?)|(test(?:ing)?)|(val|valid|validation|dev|eval))[_ -]?(?:set|data|images|\d*)$`)

// warnSplitFolders warns if the classes of images look like splits, and reports whether they do.
// One such name among other classes is a class: a train is also a vehicle.
func warnSplitFolders(s *Summary, spec Spec) bool {
	if !spec.hooks().ClassFolders {
		return false
	}
	var fields, folders, settings []string
	for _, c := range s.Train.Classes {
		if field := splitOfFolder(c.Name); field != "" && !slices.Contains(fields, field) {
			fields = append(fields, field)
			folders = append(folders, fmt.Sprintf("%q (%s)", c.Name, wording.Plural(int(c.Count), "training image")))
			settings = append(settings, fmt.Sprintf("%s: {path: %s, under: %s}", field, spec.Train.Path, path.Join(spec.Train.Under, c.Name)))
		}
	}
	if len(fields) < min(2, max(len(s.Train.Classes), 1)) {
		return false
	}
	addWarning(s, "train", s.Train.File, "the classes %s look like splits, so the model would learn to tell splits apart; set %s",
		strings.Join(folders, " and "), strings.Join(settings, " and "))
	return true
}
