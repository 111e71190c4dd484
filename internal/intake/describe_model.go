package intake

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
)

// modelClassifies reports whether the request's model is in the upload, and can predict classes. A client may send the
// model only with its submission. Subfolders of text files are then taken for the corpus of a language model.
func (u *uploaded) modelClassifies(ctx context.Context) bool {
	flags := u.Flags

	// A cluster cannot ask the Hub which commit a branch refers to, so use the commit that was uploaded.
	if ref, err := hub.ParseRef(flags.Model); err == nil && !ref.Pinned() {
		commits, _ := os.ReadDir(u.local(hub.Ref{Repo: ref.Repo}.UploadDir())) // The folder is missing if there is none.
		if len(commits) == 0 {
			return false
		}
		flags.Model = hub.Ref{Repo: ref.Repo, Revision: commits[0].Name()}.String()
	}

	spec, err := u.reader.Decode(u.Path, flags.ModelJob(), nil)
	if err != nil {
		return false
	}
	classifies, err := prepare.ModelClassifies(ctx, spec, "/", prepare.Downloads{})
	return classifies && err == nil
}
