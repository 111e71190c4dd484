package job

import "github.com/lockstep-ml/lockstep/pkg/nn"

// prefixFields describes the job field "shared_prefix".
func prefixFields() []nn.Field {
	return []nn.Field{
		{Name: "enabled", Type: nn.TypeBoolean, Default: true, Short: true, Summary: "`true` shares the prefix even if that saves little time or " +
			"needs more memory. `false` turns sharing off"},
		{Name: "tokens", Type: nn.TypeIntegers, Min: bound(0), Max: bound(1 << 26),
			Summary: "the token IDs of the prefix. By default, lockstep finds the prefix in the training records"},
		{Name: "fraction", Type: nn.TypeNumber, Default: 1.0, Min: bound(0), Max: bound(1),
			Summary: "the fraction of the records that begin with the prefix. lockstep uses it only to estimate the training time"},
	}
}

// sharedPrefix reads the job field "shared_prefix" into s.
func (d *decoder) sharedPrefix(s *Spec) {
	prefix := d.Mapping("shared_prefix")
	if prefix == nil || !prefix.Bool("enabled") {
		return
	}

	for _, token := range prefix.Ints("tokens") {
		s.Net.Prefix = append(s.Net.Prefix, int32(token))
	}
	if s.Net.Prefix == nil && d.root.field("shared_prefix").field("tokens") != nil {
		d.fail("shared_prefix.tokens", "must not be empty. Remove it, and lockstep finds the common prefix of the training "+
			"records by itself")
	}
}
