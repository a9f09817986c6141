-- inet and cidr.

CREATE FUNCTION read_as(t text, is_cidr bool) RETURNS text LANGUAGE plpgsql AS $$
BEGIN RETURN CASE WHEN is_cidr THEN concat(t::cidr) ELSE concat(t::inet) END; EXCEPTION WHEN OTHERS THEN RETURN SQLERRM; END $$;
SELECT t, read_as(t, false), read_as(t, true) FROM unnest('{"",10,10/8,10/15,10/16,10.1,128,192.5,224,225,224.1,240,010.1.1.1,1.2.3.4.,1.2.3.4.5,1..2,256.0.0.0,1.2.3.4/33,1.2.3.4/,1.2.3.4/08,1.2.3.4/-1," 1.2.3.4",0x0a1,0x,0/0}'::text[]) t;
SELECT t, read_as(t, false), read_as(t, true) FROM unnest('{::,::1,::2,::1:0,::1.2.3.4,::FFFF:1.2.3.4,::ffff:0:0,1::/16,1::1/64,1:0:2:0:0:3:0:0,1:2:3:4:5:6:7::,1:0:2:3:4:5:6:7,1::2::3,::/129,1:2,12345::,fe80::1%eth0,NULL}'::text[]) t;
CREATE TABLE net (c cidr PRIMARY KEY, servers inet[]);
CREATE TABLE host (i inet PRIMARY KEY DEFAULT '0.0.0.0', c cidr REFERENCES net, CHECK (i <<= c));
CREATE INDEX ON host (c DESC);
INSERT INTO net VALUES ('10/8', '{10.0.0.1,NULL}'), ('10.0/16', NULL), ('10.1.2.3/23'::inet, '{}'), ('0/0', NULL), ('2001:db8::/32', '{::1}');
INSERT INTO host VALUES ('10.9.0.1/8', '10/8'), ('10.0.0.0/8', '10/8'), ('10.0.0.1', '10.0/16'), ('10.0.0.1/9', NULL), ('9.255.255.255/0', '0/0'), ('2001:db8::7/64', '2001:db8::/32'), ('::9', NULL);
INSERT INTO host VALUES ('10.0.0.1/32');
INSERT INTO host VALUES ('11.0.0.1', '11/8');
INSERT INTO host VALUES ('11.0.0.1', '10/8');
INSERT INTO host VALUES ('11.0.0.1'::text);
SELECT *, to_json(host) FROM host ORDER BY i;
SELECT i FROM host WHERE i = '10.0.0.1';
SELECT i FROM host WHERE i = '10/8'::cidr;
SELECT i FROM host WHERE i > '10.0.0.0/8' AND c = '10.0.0.0/8';
SELECT c FROM net WHERE c = '10.0.0.1/8';
SELECT c FROM net WHERE c = '10.0.0.1/8'::inet;
SELECT c FROM net WHERE c >> '10.0.0.1' AND '10.0.0.1' = ANY (servers);
SELECT i FROM host WHERE i <<= ANY ('{10/9,::/64}'::cidr[]);
SELECT i, n.c FROM host JOIN net n ON i = n.c;
SELECT i, n.c, i << n.c, i <<= n.c, i >> n.c, i >>= n.c, i && n.c, i < n.c, inet_same_family(i, n.c) FROM host, net n;
SELECT i::text, text(i), i::cidr, i || '', abbrev(i), host(i), family(i), masklen(i), network(i), netmask(i), hostmask(i), broadcast(i), set_masklen(i, 4), set_masklen(c, 4), set_masklen(i, -1) FROM host;
SELECT ~i, i & c, i | c, i + 300, 1 + i, i - 2, i - c, inet_merge(i, c), coalesce(c, i) FROM host;
SELECT abbrev(c), inet_merge(c, inet '11.0.0.1') FROM net WHERE family(c) = 4;
SELECT min(i), max(i), max(c), pg_typeof(min(c)), count(DISTINCT c) FROM host;
SELECT '255.255.255.255'::inet + 1;
SELECT '::'::inet - 1;
SELECT '1::'::inet - '::'::inet;
SELECT '::'::inet & '1.1.1.1';
SELECT inet_merge('::', '1.1.1.1');
SELECT set_masklen('1.1.1.1', 33);
SELECT i LIKE '1%' FROM host;
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'host'::regclass;
CREATE FUNCTION family(text) RETURNS text LANGUAGE sql AS 'SELECT $1';
SELECT family('a'), family('::'::inet);
