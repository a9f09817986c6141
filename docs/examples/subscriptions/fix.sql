-- The check and the insertion are one call, and so one transaction in the forum's partition.
CREATE OR REPLACE FUNCTION subscribe(p_forum int, p_member text) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    IF is_subscribed(p_forum, p_member) THEN
        RETURN false;
    END IF;
    INSERT INTO subscription (forum, member) VALUES (p_forum, p_member);
    RETURN true;
END $$;
