package plain

import (
	"cmp"
	"context"
	"time"

	"ayder/api/wire"
	"ayder/internal/health"
	"ayder/link"
	"ayder/raftlog"
)

// PutLink creates or replaces a link.
func PutLink(r *Request) (any, error) {
	var spec link.Spec
	if err := wire.DecodeCommand(r.Body, &spec); err != nil {
		return nil, err
	}
	created, warning, err := r.Server.Links.Put(r.Call, r.Path["link"], spec)
	if err != nil {
		return nil, err
	}
	answer, err := r.showLink(warning)
	return createdIf(created, answer), err
}

// DescribeLink shows a link with its status.
func DescribeLink(r *Request) (any, error) { return r.showLink("") }

// showLink has a warning about the request take the place of the link's own.
func (r *Request) showLink(warning string) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		link.Status
	}
	d, err := link.Find(r.Call, r.Path["link"])
	if err != nil {
		return nil, err
	}
	status := r.Server.Links.Status(r.Server.Broker, d)
	status.Warning = cmp.Or(warning, status.Warning)
	return answer{Status: status}, nil
}

// ListLinks shows the links that the token reaches, by name.
func ListLinks(r *Request) (any, error) {
	type answer struct {
		OK    ok            `json:"ok"`
		Links []link.Status `json:"links"`
		Count int           `json:"count"`
	}
	list := r.links()
	return withItems(r, answer{Links: []link.Status{}, Count: len(list)}, list)
}

func (r *Request) links() (list []link.Status) {
	for _, d := range r.Definitions() {
		if d.Kind == link.Kind {
			list = append(list, r.Server.Links.Status(r.Server.Broker, d))
		}
	}
	return list
}

// addLinks lists the links that have a warning. Only the leader does, once.
func (r *Request) addLinks(l *health.List) {
	if r.Server.Broker.Status().Role != raftlog.RoleLeader {
		return
	}
	for _, st := range r.links() {
		if st.Warning != "" {
			l.Add(health.Problem{
				Kind: health.Link, Subject: st.Name, Reason: "the link " + st.Name + " has a warning: " + st.Warning,
				Advice: "check its destination; ayder link resume " + st.Name + " dismisses a warning about a restore",
			})
		}
	}
}

// ResumeLink has a link go on that is paused, waiting, blocked or diverged, and dismisses its lasting warnings.
func ResumeLink(r *Request) (any, error) {
	var from link.From
	if err := wire.DecodeCommand(r.Body, &from); err != nil && len(r.Body) > 0 {
		return nil, err
	}
	d, err := link.Find(r.Call, r.Path["link"])
	if err != nil {
		return nil, err
	}
	if err := r.Server.Links.Resume(r.Call, d, from); err != nil {
		return nil, err
	}
	return r.showLink("")
}

// DeleteLink removes a link. Its messages stay.
func DeleteLink(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
	}
	return answer{}, link.Delete(r.Call, r.Path["link"])
}

func (r *Request) linkEnd() link.Local { return r.Server.Links.Local(r.Call, r.Path["topic"]) }

// ReadForLink answers another server's link with a page.
func ReadForLink(r *Request) (any, error) {
	var q link.Query
	if err := wire.DecodeJSON(r.Body, &q); err != nil {
		return nil, err
	}
	r.recordPull()
	wait := time.Duration(r.number("wait_ms", 0)) * time.Millisecond
	pg, err := r.linkEnd().ReadAsMoved(context.Background(), q, wait)
	if err != nil {
		return nil, err
	}
	return Response{Status: 200, ContentType: link.PageType, Header: r.Server.Links.Header(), Body: pg.Encode()}, nil
}

// OpenForLink tells another server's link how far it has come.
func OpenForLink(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		*link.Opened
	}
	var from link.Sender
	if err := wire.DecodeCommand(r.Body, &from); err != nil {
		return nil, err
	}
	opened, err := r.linkEnd().Open(context.Background(), from)
	r.recordPush(from)
	return Response{Status: 200, Header: r.Server.Links.Header(), value: answer{Opened: opened}}, err
}

// WriteForLink appends a page of another server's link.
func WriteForLink(r *Request) (any, error) {
	type answer struct {
		OK    ok  `json:"ok"`
		Parts int `json:"parts"`
	}
	pg, err := link.DecodePage(r.Body)
	if err != nil {
		return nil, err
	}
	r.recordPush(pg.Sender)
	return answer{Parts: len(pg.Parts)}, r.linkEnd().Write(context.Background(), pg)
}
