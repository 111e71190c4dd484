package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Check calls schema.Check.
func Check(path string, given map[string]any, fields []Field, catalogue []Entry) (Args, Errors) {
	return schema.Check(path, given, fields, catalogue)
}
