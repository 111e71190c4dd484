package startmodel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// MetaReader is the metadata key for the oldest release that can read a model file correctly, such as 0.5. It is
// written only to files that an older release would misread, so that all other files keep their hash.
const MetaReader = "lockstep.reader"

// CheckReader returns an error if the model file with this metadata needs a newer release.
func CheckReader(metadata map[string]string) error {
	needed, named := metadata[MetaReader]
	if numbers := releaseNumbers(needed); !named || numbers != nil && slices.Compare(numbers, releaseNumbers(buildinfo.Number)) <= 0 {
		return nil
	}
	return fmt.Errorf("this model file needs lockstep release %.20q or newer, but this is lockstep %s; upgrade lockstep", needed, buildinfo.Number)
}

// releaseNumbers returns the parts of a release such as 0.10, or nil if they are not numbers.
func releaseNumbers(release string) (numbers []int) {
	for part := range strings.SplitSeq(release, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		numbers = append(numbers, n)
	}
	return numbers
}
