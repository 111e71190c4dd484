package outfile

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// nearby copies a model from a worker of this machine that offers it, and otherwise downloads it.
type nearby struct {
	client *client.Client
	cache  datacache.Dir
}

func (n nearby) Download(ctx context.Context, id string, w io.Writer) error {
	f, _ := w.(*os.File)
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > 0 { // wrong bytes could not be taken back
		return n.client.Download(ctx, id, w)
	}

	j, _ := n.client.Job(ctx, id) // the download reports the error
	if offer, ok := n.cache.Offered(j.GetWeightsSha256()); ok && copyOffer(ctx, offer, f) {
		return nil
	}

	_, err := f.Seek(0, io.SeekStart)
	if err = errors.Join(err, f.Truncate(0)); err != nil {
		return err
	}
	return n.client.Download(ctx, id, w)
}

// copyOffer writes the self-contained model of an offer, and reports whether that was intact.
func copyOffer(ctx context.Context, offer datacache.Offer, to io.Writer) bool {
	file, err := atomicfile.Open(offer.Path)
	if err != nil {
		return false
	}
	model, err := delta.Join(file, func(b delta.Base) (*os.File, error) { return os.Open(b.Path) }) // only a temporary cluster states the path
	if err != nil {
		return false
	}
	defer model.Close() // opened for reading only

	sum, err := digest.Expect(offer.Sum).Read(ctx, io.TeeReader(model, to), offer.Size)
	return err == nil && sum == offer.Sum
}
