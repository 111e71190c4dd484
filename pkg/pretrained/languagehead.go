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

// headMatrix has a row for each token, which scores it as the next one.
const headMatrix = "lm_head.weight"

// eachRow calls each with the rows of the first of some matrices that the weights have. The error is
// safetensors.ErrNoMatrix if they have none.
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
			_ = file.Close() // read only: nothing can be lost
			if err == nil {
				return nil
			} else if !errors.Is(err, safetensors.ErrNoMatrix) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return safetensors.ErrNoMatrix
}

// UntieHead corrects a Config that ties the head of n to the embeddings although the weights have a
// different head, which transformers then uses. Build the network again afterwards.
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
		if errors.Is(err, safetensors.ErrNoMatrix) || errors.Is(err, safetensors.ErrFormat) { // Weights says what is damaged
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

// twinDistance is the distance, as a fraction of a row's length, within which a head scores two tokens alike.
const twinDistance = 0.05

// Twins returns the number of other tokens whose rows in the head of a language model nearly equal that
// of a token. Tokens that pretraining never saw have such rows, and no hidden state can tell them apart.
func (f *Folder) Twins(n *Network, token int) (twins int, err error) {
	matrices, at := append(slices.Clip(n.tiedTo), headMatrix), 0
	var own []float32
	err = f.eachRow(matrices, func(row []float32) bool {
		if at++; at > token {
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

// squaredDistance returns |a-b|², or a smaller number above limit.
func squaredDistance(a, b []float32, limit float64) (sum float64) {
	for i := 0; i < len(a) && sum <= limit; i++ {
		d := float64(a[i] - b[i])
		sum += float64(d * d)
	}
	return sum
}
