SELECT regexp_replace('foobarbaz', 'b(..)', '<\1|\&|\\|\x|\2>'), regexp_replace('foobarbaz', 'B..', 'X', 'gi'), regexp_replace('abc', '', '-', 'g'), regexp_replace('abc', 'b*', 'X', 'g'), regexp_replace('é.é', '\.', '\');
SELECT regexp_replace('a1b2c3', '\d', '#', 3), regexp_replace('a1b2c3', '\d', '#', 1, 2), regexp_replace('a1b2c3', '\d', '#', 3, 0), regexp_replace('aA', 'a', '#', 1, 2, 'i'), regexp_replace('a', 'a', 'b', 9);
SELECT regexp_match('foobarbequebaz', '(bar)(beque)'), regexp_match('abc', 'b.'), regexp_match('abc', 'x'), regexp_match('ac', 'a(b)?(c)'), regexp_match(NULL, 'a');
SELECT regexp_match('a', 'a', 'g');
SELECT regexp_match('a', 'a', 'z');
SELECT * FROM regexp_matches('a1b22', '([a-z])(\d+)', 'g');
SELECT regexp_matches('a1b22', '\d');
SELECT regexp_matches('abc', 'x*', 'g');
SELECT regexp_split_to_array('the  quick fox ', '\s+'), regexp_split_to_array('abc', ''), regexp_split_to_array('a b', '\s*'), regexp_split_to_array('', ','), regexp_split_to_array(',aXb', 'x|,', 'i');
SELECT regexp_split_to_table('a,b,,c', ',');
SELECT regexp_count('abab', 'ab'), regexp_count('abab', 'AB', 2, 'i'), regexp_count('abc', ''), regexp_count('a', 'a', 5), regexp_like('Ab', '^a', 'i');
SELECT regexp_substr('é12 345', '\d+'), regexp_substr('é12 345', '\d+', 3, 2), regexp_substr('k=v', '(.)=(.)', 1, 1, '', 2), regexp_substr('a', 'b');
SELECT regexp_instr('é12 345', '\d+'), regexp_instr('é12 345', '\d+', 1, 2, 1), regexp_instr('k=v', '(.)=(.)', 1, 1, 0, '', 2), regexp_instr('a', 'b');
SELECT regexp_count('a', 'a', 0);
SELECT substring('foobar' FROM 'o.b'), substring('foobar' FROM 'o(.)b'), substring('foobar', 'x'), substring('foobar' FROM '%#"o_b#"%' FOR '#'), substring('foobar' FROM '#"o_b#"%' FOR '#'), substring('foobar' FROM 0 FOR 3);
SELECT 'abc' SIMILAR TO 'abc', 'abc' SIMILAR TO 'a', 'abc' SIMILAR TO '%(b|d)%', 'abc' NOT SIMILAR TO '(b|c)%', 'a.c' SIMILAR TO 'a._', 'a%' SIMILAR TO 'a!%' ESCAPE '!', 'a_' SIMILAR TO '[a-c]+[_]', NULL SIMILAR TO 'a';
-- The longest match wins, or the shortest after a lazy quantifier.
SELECT substring('abcd' FROM 'a|ab|abc'), regexp_match('abcd', '(a|ab)(c|bcd)?'), substring('XY1234Z', 'Y*?([0-9]{1,3})'), substring('XY1234Z', 'Y*([0-9]{1,3})'), regexp_match('abc01234xyz', '(.*?)(\d+)(.*)'), regexp_replace('<a><b>', '<.*?>', '', 'g');
SELECT regexp_replace('bcbbbb', '([ab]*?(a)*)*([ab])', '<\&>', 'g'), regexp_match('cbbbaab', '(cb+?a)?'), substring('ccb' FROM '(?:b+?|c*)c*'), substring('aaa' FROM '(?:a+?){2}');
-- Syntax.
SELECT 'a b' ~ '\ma\M', 'ab' ~ 'a\y', 'a{' ~ 'a{', 'a]' ~ '[]]', '-' ~ '[a-]', '&' ~ '[a&&b]', '[' ~ '[[]', 'é' ~ '\w', 'É' ~* 'é', 'B' ~* '[a-c]', 'B' ~* '[^a-c]', '5' ~ '[\d]', 'a' ~ '[[:alpha:]]', 'A' ~ '\x41', 'é' ~ '\u00e9';
SELECT 'A' ~ '(?i)a', 'a.' ~ '***=a.', 'ab' ~ '***=a.', 'ab' ~ '(?x) a b # c', E'a\nb' ~ 'a.b', E'a\nb' ~ '(?n)a.b', E'a\nb' ~ '^b', E'a\nb' ~ '(?n)^b', E'a\n' ~ 'a$', '<' ~ '\<';
SELECT 'a' ~ '(';
SELECT 'a' ~ ')';
SELECT 'a' ~ '[a';
SELECT 'a' ~ '*a';
SELECT 'a' ~ 'a**';
SELECT 'a' ~ 'a{300}';
SELECT 'a' ~ 'a{2,1}';
SELECT 'a' ~ '[b-a]';
SELECT 'a' ~ '\q';
SELECT 'a' ~ '[[:foo:]]';
-- differs: not built: back references
SELECT 'aa' ~ '(a)\1';
-- differs: not built: look-around
SELECT 'ab' ~ 'a(?=b)';
-- Each part takes the longest or the shortest text that the whole match allows, from left to right.
SELECT regexp_match('Mrs Smith', '^(Mr|Mrs) ?(.*)$'), regexp_match('abc', '(a|ab)(c|bc)'), regexp_match('weeknights', '(week|wee)(night|knights)'), regexp_match('abc01234xyz', '(?:(.*?)(\d+)(.*)){1,1}');
-- Only the last round of a repetition sets groups.
SELECT regexp_match('ab', '((a)|b)*'), regexp_match('aaa', '(a*)+'), regexp_match('aaa', '(a*)*'), regexp_match('b', '(a*)*'), regexp_match('b', '(a*?)*'), regexp_match('abcd', '(ab|a|bcd|c|d){0,2}'), regexp_match('a', '(b){0}a');
SELECT regexp_replace('abb', '(?:(a){1,1}?)b*', 'X'), regexp_replace('abb', '(a){1,1}?b*', 'X'), regexp_replace('aaa', '(?:b*){0}a+?', 'X');
SELECT '_' SIMILAR TO '[[:alpha:]_]', '.' SIMILAR TO '[[:alpha:]_]', '%' SIMILAR TO '[]%]', 'aa' ~ '(?x)^a{ 2 }$', 'ab' ~ E'(?x)a\x0bb';
SELECT regexp_like('a', 'a', 'qx');
-- Long texts.
SELECT length(m[1]), length(m[2]) FROM regexp_match(repeat('ab', 50000), '^(a|ab|b)*?(b.*)$') m;
SELECT regexp_count(repeat('ab cd ', 20000), '(.*?) (.*)'), regexp_match(repeat('ab', 1000), '(a|ab|b)*');
-- differs: a limit: each round reads to the end of the text
SELECT regexp_match(repeat('a', 12000), '(a|a*b)*');
