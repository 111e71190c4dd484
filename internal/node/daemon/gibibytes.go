package daemon

import (
	"errors"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// gibibytes is a flag value that parses a size limit in GiB and stores it in bytes. In the configuration of a node, 0
// selects the default limit and a negative number allows no data at all. A flag value of 0 is therefore stored as -1.
type gibibytes struct{ bytes *int64 }

func (g gibibytes) String() string {
	switch {
	case g.bytes == nil || *g.bytes == 0:
		return strconv.Itoa(blobstore.DefaultLimit >> 30)
	case *g.bytes < 0:
		return "0"
	}
	return strconv.FormatFloat(float64(*g.bytes)/(1<<30), 'g', -1, 64)
}

// Set accepts numbers such as 50 and 0.5.
func (g gibibytes) Set(text string) error {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n <= 1<<30) {
		return errors.New("give a number of GiB, such as 50")
	}
	*g.bytes = int64(n * (1 << 30))
	if *g.bytes == 0 {
		*g.bytes = -1
	}
	return nil
}

// Type implements pflag.Value. It returns the placeholder that the help text shows for the value.
func (gibibytes) Type() string { return "GiB" }
