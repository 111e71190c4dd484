package dataset

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// warnSplitFolders adds a warning if the class folders of an image dataset have the names of splits, such as train and
// test. It reports whether it did. A single such name among other classes is accepted, because "train" can also be a
// vehicle.
func warnSplitFolders(s *Summary, spec Spec) bool {
	if !spec.hooks().ClassFolders || spec.Train.Under == "." { // With "under: .", the user confirms the classes.
		return false
	}
	var names []string
	for _, c := range s.Train.Classes {
		names = append(names, c.Name)
	}
	splitOf := inventory.AmongClasses(names)

	var fields, folders, settings []string
	for _, c := range s.Train.Classes {
		if field := splitOf(c.Name); field != "" && !slices.Contains(fields, field) {
			fields = append(fields, field)
			folders = append(folders, fmt.Sprintf("%q (%s)", c.Name, wording.Plural(int(c.Count), "training image")))
			settings = append(settings, remedy.Set("data."+field, map[string]string{"path": spec.Train.Path, "under": path.Join(spec.Train.Under, c.Name)}))
		}
	}
	if len(fields) < min(2, max(len(s.Train.Classes), 1)) {
		return false
	}
	addWarning(s, "train", s.Train.File, "the classes %s look like splits, so the model would learn to tell splits apart; use %s",
		strings.Join(folders, " and "), strings.Join(settings, " and "))
	return true
}
