package dataset

import (
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// encodingField returns the field of the formats that read text.
func encodingField() nn.Field {
	return nn.Field{Name: "encoding", Type: nn.TypeText, Summary: "the character encoding, such as windows-1250; utf-8, utf-16 and windows-1252 are detected"}
}

func checkEncoding(name string, bad reporter) {
	if name == "" {
		return
	}
	if err := textfile.CheckEncoding(name); err != nil {
		bad("encoding", "%v", err)
	}
}
