package intake

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// modelClassifies reports whether the request's model can predict classes. It returns false if the model is neither in
// the upload nor can be downloaded, because a client may send the model only with its submission. Subfolders of text
// files are then taken for the corpus of a language model.
func (u *uploaded) modelClassifies(ctx context.Context) bool {
	spec, err := u.reader.Decode(u.Path, u.ModelJob(), nil)
	if err != nil {
		return false
	}
	classifies, err := prepare.ModelClassifies(ctx, spec, "/", prepare.Downloads{Open: openInParent})
	return classifies && err == nil
}
