package manual

const someSchema = `{"schema":"\"string\""}`

var registryCalls = []documentCall{
	{200, "POST", "/registry/subjects/s/versions?format=serialized&normalize=true", someSchema, ""},
	{200, "POST", "/registry/subjects/a/versions", `{"schemaType":"PROTOBUF","schema":"message A {}"}`, ""},
	{
		200, "POST", "/registry/subjects/b/versions", `{"schemaType":"PROTOBUF","schema":"import 'a'; message B {}",` +
			`"references":[{"name":"a","subject":"a","version":1}]}`, "",
	},
	{409, "POST", "/registry/subjects/s/versions", `{"schema":"\"int\""}`, ""},
	{200, "GET", "/broker/schemas", "", ""},
	{200, "PUT", "/registry/config", `{"compatibility":"FULL"}`, ""},
	{200, "PUT", "/registry/config/s", `{"compatibility":"FULL"}`, ""},
	{200, "GET", "/registry/schemas/types", "", ""},
	{200, "GET", "/registry/schemas/ids/1?format=serialized", "", ""},
	{200, "GET", "/registry/schemas/ids/1/schema?format=serialized", "", ""},
	{200, "GET", "/registry/schemas/ids/1/subjects?deleted=true&offset=0&limit=-1", "", ""},
	{200, "GET", "/registry/schemas/ids/1/versions?deleted=true&offset=0&limit=-1", "", ""},
	{200, "GET", "/registry/subjects?subjectPrefix=s&deleted=true&deletedOnly=false&offset=0&limit=-1", "", ""},
	{200, "POST", "/registry/subjects/s?deleted=true&format=serialized&normalize=true", someSchema, ""},
	{200, "GET", "/registry/subjects/s/versions?deleted=true&deletedOnly=false&offset=0&limit=-1", "", ""},
	{200, "GET", "/registry/subjects/s/versions/1?deleted=true&format=serialized", "", ""},
	{200, "GET", "/registry/subjects/s/versions/1/schema?deleted=true&format=serialized", "", ""},
	{200, "POST", "/registry/compatibility/subjects/s/versions?verbose=true", someSchema, ""},
	{200, "POST", "/registry/compatibility/subjects/s/versions/1?verbose=true", someSchema, ""},
	{200, "GET", "/registry/config", "", ""},
	{200, "GET", "/registry/config/s?defaultToGlobal=true", "", ""},
	{200, "DELETE", "/registry/config", "", ""},
	{200, "DELETE", "/registry/config/s", "", ""},
	{200, "DELETE", "/registry/subjects/s/versions/1?permanent=false", "", ""},
	{200, "DELETE", "/registry/subjects/s?permanent=true", "", ""},
	{404, "GET", "/registry/subjects/s/versions", "", ""},
}
