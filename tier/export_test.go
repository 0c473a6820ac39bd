package tier

import "ayder/internal/clock"

// WrapClock must be called before the first rule is set.
func (s *Service) WrapClock(wrap func(clock.Clock) clock.Clock) {
	s.options.Clock = wrap(s.options.Clock)
}
