#!/usr/bin/env bash
# A scan covers code that no mapped file shows, and daemons of any name.
. "$(dirname "$0")/../machine.sh"

c_daemon served old
printf '%s\n' '#!/usr/bin/perl' 'use Answer;' 'system @ARGV;' > launcher
echo '1;' > Answer.pm
FIELD='Depends: absent | answers' deb launcher 1.0-1 'A release.' launcher:/usr/bin/launcher
FIELD='Provides: answers' deb libanswer-perl 1.0-1 'A release.' Answer.pm:/usr/share/perl5/Answer.pm
FIELD='Provides: answers' deb libanswer-perl 1.0-2 'Fix CVE-2099-0001.' Answer.pm:/usr/share/perl5/Answer.pm
dpkg --install ./*_1.0-1_amd64.deb
publish release ./*_1.0-1_amd64.deb
publish security libanswer-perl_1.0-2_amd64.deb
start launcher ./served
is_open() {
  exits 3 suture fix CVE-2099-0001 --dry-run --json --advisories "$ADVISORIES"
  json '[.verdicts[] | [.component.name, .state]] == [["libanswer-perl", "open"]]'
}
is_open
dpkg --install libanswer-perl_1.0-2_amd64.deb
is_open

deb php-fpm 1.0-1 'A release.' served:/usr/sbin/php-fpm8.2
dpkg --install php-fpm_1.0-1_amd64.deb
PORT=7002 start php-fpm8.2 7002
identified 'gaps == ["/usr/sbin/php-fpm8.2"]'

cp served suture
PORT=7003 start ./suture 7003
exits 1 suture fix "$PID" --dry-run --json --advisories "$ADVISORIES"
json "[.gaps[].subject] == [\"$WORK/suture\"]"
