package plain

import (
	"fmt"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/audit"
	"ayder/tier"
)

// GiveUpTierFile makes a gap of the messages that are lost with a file.
func GiveUpTierFile(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		tier.Loss
	}
	var q struct {
		File string `json:"file"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if q.File == "" {
		return nil, problem.BadJSON.With("file must name a lost file, as the topic's tiering status does")
	}
	t, err := r.Topic(r.Path["topic"])
	if err != nil {
		return nil, err
	}
	loss, err := r.Server.Tiers.GiveUp(r.Call, t, q.File)
	if r.RestorePoint().TimeMs > 0 { // also beside an error
		r.Effects = []audit.Field{
			{Name: "messages", Value: fmt.Sprint(loss.Messages)}, {Name: "offsets", Value: loss.OffsetsText()},
		}
	}
	return answer{Loss: loss}, err
}
