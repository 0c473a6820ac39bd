package cli

import (
	ayder "ayder/client"
	"ayder/internal/binarypage"
)

// messagesIn decodes a page, because the library's records lack some of what consume prints.
func messagesIn(pg ayder.Page, partition uint32) ([]message, error) {
	if !pg.Binary {
		var page struct{ Messages []message }
		err := decode(pg.Body, &page)
		return page.Messages, err
	}
	rows, _, err := binarypage.Split(pg.Body)
	if err != nil {
		return nil, err
	}
	messages := make([]message, rows.Len())
	var row binarypage.Message
	for i := range messages {
		m := &messages[i]
		rows.Take(&row)
		if len(row.Extra) > 0 {
			if err := decode(row.Extra, m); err != nil {
				return nil, err
			}
		}
		m.Offset, m.TimeMs = row.Offset, row.TimeMs
		m.Key, m.Value = row.Key, row.Value
		m.Partition = partition
	}
	return messages, nil
}
