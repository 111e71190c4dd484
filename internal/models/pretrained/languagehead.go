package pretrained

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// headMatrix is the name of the language model head's weight matrix. It has one row per token, which computes that
// token's logit.
const headMatrix = "lm_head.weight"

// eachRow finds the first of the named matrices that exists in the weight files, and passes its rows to the callback
// one at a time. It returns safetensors.ErrNoMatrix if none of the matrices exists.
func (f *Folder) eachRow(matrices []string, each func(row []float32) bool) error {
	names, err := f.backboneFiles()
	if err != nil {
		return err
	}
	for _, matrix := range storedNames(matrices) {
		for _, name := range names {
			file, err := f.openWeights(name)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			err = safetensors.ReadRows(file, matrix, each)
			_ = file.Close() // The file is only read, so an error from Close does not matter.
			if err == nil {
				return nil
			} else if !errors.Is(err, safetensors.ErrNoMatrix) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return safetensors.ErrNoMatrix
}

// UntieHead handles models whose configuration ties the language model head to the embeddings, although the weight
// files contain a different head. transformers uses the stored head in that case, so UntieHead turns tying off in
// f.Config. The caller must build the network again afterwards.
func (f *Folder) UntieHead(n *Network) error {
	if n.tiedTo == nil {
		return nil
	}
	var digests [2][]byte
	for i, matrices := range [][]string{{headMatrix}, n.tiedTo} {
		hash, data := sha256.New(), []byte(nil)
		err := f.eachRow(matrices, func(row []float32) bool {
			data = data[:0]
			for _, x := range row {
				data = binary.LittleEndian.AppendUint32(data, math.Float32bits(x))
			}
			hash.Write(data)
			return true
		})
		// If either the head or the embedding matrix is missing, there is nothing to compare. A damaged file is
		// reported later, when the weights are loaded.
		if errors.Is(err, safetensors.ErrNoMatrix) || errors.Is(err, safetensors.ErrFormat) {
			return nil
		} else if err != nil {
			return err
		}
		digests[i] = hash.Sum(nil)
	}
	if !slices.Equal(digests[0], digests[1]) {
		f.Config["tie_word_embeddings"] = false
	}
	return nil
}

// twinDistance is the threshold below which two rows of a language model head count as nearly equal, so that their
// tokens get nearly the same score. It applies to the distance between the rows, relative to a row's norm.
const twinDistance = 0.05

// Twins compares the given token's row in the language model head with the rows of all other tokens, and returns how
// many are nearly equal to it. Tokens that never occurred in pretraining have such rows, and no hidden state can
// distinguish them.
func (f *Folder) Twins(n *Network, token int) (twins int, err error) {
	matrices, at := append(slices.Clip(n.tiedTo), headMatrix), 0
	var own []float32
	err = f.eachRow(matrices, func(row []float32) bool {
		at++
		if at > token {
			own = slices.Clone(row)
		}
		return own == nil
	})
	if err != nil || own == nil {
		return 0, err
	}
	limit := twinDistance * twinDistance * squaredDistance(own, make([]float32, len(own)), math.Inf(1))
	err = f.eachRow(matrices, func(row []float32) bool {
		if len(row) == len(own) && squaredDistance(own, row, limit) <= limit {
			twins++
		}
		return true
	})
	return max(twins-1, 0), err
}

// squaredDistance returns |a-b|². It stops early once the sum exceeds limit, and then returns that partial sum.
func squaredDistance(a, b []float32, limit float64) (sum float64) {
	for i := 0; i < len(a) && sum <= limit; i++ {
		d := float64(a[i] - b[i])
		sum += float64(d * d)
	}
	return sum
}
