# The curl client of run.py. One process makes all requests.
next=
while read -r method url file; do
	printf '%s\n' "$next" "url = $url" "header = \"Authorization: Bearer $AYDER_TOKEN\"" location fail
	case $method in
	POST) printf '%s\n' "data-binary = @$file" "output = /dev/null" ;;
	GET) echo "output = $file" ;;
	esac
	next=next
done | curl --silent --show-error --fail-early --config -
