package mixedprobe

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/numerics/randominput"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// texts holds the probe's inputs, one per line. The probe uses many short, real texts because in ModernBERT only some
// texts cause a large error, and random tokens seldom do.
const texts = `Storm Closes Two Ports in the North
My new card has still not arrived.
Rovers win 3-1 after extra time
Why does the river freeze so late?
Chip Maker Cuts Forecast (Update 2)
great sound, but the battery died
Fry the onions until they are soft.
Council to Vote on New Bridge
error: file not found
She said, "Come back on Monday."
Prices rose by 4.5% in March
Re: Meeting notes and next steps
Can I change my delivery address?
Study Links Sleep to Memory
Der Zug kommt heute später
thanks, see you at 8`

const (
	textLength = 12
	imageSize  = 112 // in pixels; used unless the model requires another size

	// These constants bound the size of the batch with which the gradient error is measured. It has at most maxRecords
	// records, and fewer for images and large models: maxRows limits the input rows of one dense layer, and
	// maxActivations limits the total inputs and outputs of all dense layers.
	maxRecords     = 16
	maxRows        = maxRecords * textLength
	maxActivations = 1 << 27
)

func inputOf(backbone *pretrained.Network, config pretrained.Config) nn.Value {
	if backbone.Kind != pretrained.ImageModel {
		return nn.Value{Shape: []int{min(textLength, backbone.MaxLength)}, Tokens: backbone.Vocabulary, Variable: true}
	}

	channels, size := 3, cmp.Or(backbone.ImageSize, imageSize)
	if fmt.Sprint(config["num_channels"]) == "1" {
		channels = 1
	}
	return nn.Value{Shape: []int{channels, size, size}}
}

// records returns the number of records in the probe's batch.
func (n *network) records() int {
	return max(min(maxRecords, maxRows/n.rows, maxActivations/n.activations), 1)
}

// batch returns a batch of the fixed texts. Without a tokenizer it returns random records instead, which are seeded by
// the batch number.
func (n *network) batch(number int, tokens *tokenizer.Tokenizer) *nn.Batch {
	var input nn.Column
	records, offsets := n.records(), []int{0}
	for i, text := range strings.Split(texts, "\n")[:records] {
		record := randominput.Draw(number*records+i, 0, n.input.Shape, n.input.Tokens, n.input.Variable)
		if tokens != nil && n.input.Variable {
			if ids := tokens.Encode(text, tokenizer.Options{MaxLength: n.input.Shape[0]}).IDs; len(ids) > 0 {
				record.I32 = ids
			}
		}

		input.F32 = append(input.F32, record.F32...)
		input.I32 = append(input.I32, record.I32...)
		offsets = append(offsets, len(input.I32))
	}

	if n.input.Variable {
		input.Offsets = offsets
	}
	return &nn.Batch{Lanes: []int{0}, Rows: []int{0, records}, Inputs: []nn.Column{input}, Targets: []nn.Column{{F32: make([]float32, records)}}}
}
