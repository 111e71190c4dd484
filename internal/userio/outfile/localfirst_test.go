package outfile

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

func TestOnlyAnIntactOfferIsTaken(t *testing.T) {
	model, h := bytes.Repeat([]byte("weights "), 1000), digest.New()
	_, _ = h.Write(model)
	offer := datacache.Offer{Path: filepath.Join(t.TempDir(), "model"), Sum: h.Sum()}
	flipped := bytes.Clone(model)
	flipped[len(flipped)/2] ^= 1

	for name, content := range map[string][]byte{"intact": model, "flipped": flipped, "short": model[1:]} {
		if err := os.WriteFile(offer.Path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		var copied bytes.Buffer
		if taken := copyOffer(t.Context(), offer, &copied); taken != (name == "intact") || taken && !bytes.Equal(copied.Bytes(), model) {
			t.Errorf("%s: taken: %t, %d bytes", name, taken, copied.Len())
		}
	}
}
