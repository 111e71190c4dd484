package pathscope

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var nameForm = regexp.MustCompile(`^[a-z0-9][a-z0-9_.-]{0,62}$`)

// ParseData splits a reference to a named dataset, "clothes" or "clothes@2". The version is 0
// if none is given.
func ParseData(ref string) (name string, version int, err error) {
	name, number, pinned := strings.Cut(ref, "@")
	if !nameForm.MatchString(name) {
		return "", 0, fmt.Errorf("%.100q is not a valid dataset name; expected 1 to 63 characters of a-z, 0-9, '-', '_' and '.', starting with a letter or digit", name)
	}
	if !pinned {
		return name, 0, nil
	}
	version, err = strconv.Atoi(number)
	if err != nil || version < 1 || strconv.Itoa(version) != number {
		return "", 0, fmt.Errorf("%.100q is not a version of %s; versions are numbers from 1, as in %s@1", number, name, name)
	}
	return name, version, nil
}

// ParseName validates the name of a dataset to which files are being added. The name must not include a version.
func ParseName(ref string) (string, error) {
	name, version, err := ParseData(ref)
	if err == nil && version != 0 {
		err = fmt.Errorf("%s: give the dataset's name without a version, because the cluster numbers the versions itself", ref)
	}
	return name, err
}

// DataRoot returns the virtual directory in which jobs see the files of a named dataset. Its name is chosen so that it
// does not clash with a real directory on a user's machine.
func DataRoot(name string) string { return "/@" + name }
