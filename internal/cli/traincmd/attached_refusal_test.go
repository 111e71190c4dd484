package traincmd

import (
	"errors"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
)

func TestParentWithoutAPipeIsRefused(t *testing.T) {
	if err := new(trainCommand).executeAttached(&cobra.Command{}); !errors.Is(err, pipe.ErrOldParent) {
		t.Errorf("got %v, want the advice to upgrade the Python package", err)
	}
}
