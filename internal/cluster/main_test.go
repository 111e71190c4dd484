package cluster

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestMain(m *testing.M) {
	tier.RelaxGC()
	m.Run()
}
